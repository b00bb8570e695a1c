package ottla.junit;

/** Signals that a cluster could not be started, reached or stopped. */
public class OttlaException extends RuntimeException {
  private static final long serialVersionUID = 1L;

  OttlaException(String message) {
    super(message);
  }

  OttlaException(String message, Throwable cause) {
    super(message, cause);
  }

  /** Restores the thread's interrupt status, and returns an exception to throw. */
  static OttlaException interrupted(InterruptedException cause) {
    Thread.currentThread().interrupt();
    return new OttlaException("interrupted while waiting for ottla test-cluster", cause);
  }
}
