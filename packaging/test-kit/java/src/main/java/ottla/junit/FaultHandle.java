package ottla.junit;

/** A fault that was added to a cluster. */
public final class FaultHandle {
  private final Control control;
  private final long id;

  FaultHandle(Control control, long id) {
    this.control = control;
    this.id = id;
  }

  /** Returns the fault's ID in the control interface. */
  public long id() {
    return id;
  }

  /**
   * Returns the number of requests that the fault has affected. Assert on this number, because a
   * fault that never matches lets a test pass without testing anything.
   */
  public int hits() {
    return ((Number) control.get("/faults/" + id).get("hits")).intValue();
  }

  /** Removes the fault. */
  public void remove() {
    control.delete("/faults/" + id);
  }
}
