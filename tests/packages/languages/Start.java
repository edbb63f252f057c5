/** Starts a cluster without JUnit, prints the identity of the binary's file, and exits without closing it. */
class Start {
    public static void main(String[] arguments) throws Exception {
        dohle.Cluster.start();
        var binary = java.nio.file.Path.of("/proc/" + ProcessHandle.current().children().findAny().orElseThrow().pid() + "/exe");
        System.out.println(java.nio.file.Files.readSymbolicLink(binary) + " " + java.nio.file.Files.getAttribute(binary, "unix:ino"));
    }
}
