import java.io.BufferedReader;
import java.io.InputStreamReader;

/** The test controls a program with one command per line of standard input. */
final class Commands {
    private static final BufferedReader INPUT = new BufferedReader(new InputStreamReader(System.in));

    /** Returns the words of the next command. Ends the process when the test has gone. */
    static String[] next() throws Exception {
        String line = INPUT.readLine();
        if (line == null) {
            Runtime.getRuntime().halt(2);
        }
        return line.split(" ", 2);
    }

    /** Prints the error, with its root cause last, and ends the process. */
    static void fail(Throwable error) {
        error.printStackTrace();
        while (error.getCause() != null) {
            error = error.getCause();
        }
        System.out.println("> failed: " + error);
        Runtime.getRuntime().halt(1);
    }
}
