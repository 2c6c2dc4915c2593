/** Waits for 500 s in each of two ways, and prints the elapsed seconds and the wall time. */
public class Wait {
    public static void main(String[] arguments) throws Exception {
        long start = System.nanoTime();
        Thread.sleep(500_000);
        java.nio.channels.Selector.open().select(500_000);
        System.out.println((System.nanoTime() - start) / 1_000_000_000 + " " + System.currentTimeMillis() / 1000);
    }
}
