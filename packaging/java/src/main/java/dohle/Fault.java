package dohle;

import java.util.Map;

/** A fault that is in effect. A test fails if it never fires. */
public final class Fault {
    private final Supervisor supervisor;
    private final Map<String, ?> identity;

    Fault(Supervisor supervisor, String action, Requests requests) {
        this.supervisor = supervisor;
        identity = Map.of("fault", supervisor.call("add_fault", requests.with("action", action).fields));
    }

    /** How often it has fired. */
    public long hits() {
        return (Long) supervisor.call("fault_hits", identity);
    }

    /** Waits until it has fired as often as its count says, or once if it is for all requests. */
    public void await() {
        supervisor.call("wait_for_fault", identity);
    }

    /** Ends the fault. It need not have fired. */
    public void remove() {
        supervisor.call("remove_fault", identity);
    }
}
