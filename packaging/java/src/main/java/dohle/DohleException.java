package dohle;

/** The cluster has refused a request, a wait has timed out, or a fault has never fired. */
public final class DohleException extends RuntimeException {
    private static final long serialVersionUID = 1;

    DohleException(String message) {
        super(message);
    }
}
