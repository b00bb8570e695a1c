package ottla.junit;

/** Signals that the cluster rejected a control request. */
public final class ControlException extends OttlaException {
  private static final long serialVersionUID = 1L;

  private final int status;

  ControlException(String message, int status) {
    super(message);
    this.status = status;
  }

  /** Returns the HTTP status code. */
  public int status() {
    return status;
  }
}
