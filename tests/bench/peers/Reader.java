import com.sun.management.OperatingSystemMXBean;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.lang.management.ManagementFactory;
import java.util.Properties;
import java.util.concurrent.atomic.AtomicLong;

/** A JVM that reads one topic after another, and so stays warm. ../reader.rs describes its commands. */
abstract class Reader {
    final AtomicLong messages = new AtomicLong();
    /** Depends on each value, so that the compiler cannot skip them. */
    long sum;

    /** Reads until the thread is interrupted. */
    abstract void read(String topic, Properties settings);

    void serve() throws IOException, InterruptedException {
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> {
            error.printStackTrace();
            Runtime.getRuntime().halt(1);
        });
        var system = ManagementFactory.getPlatformMXBean(OperatingSystemMXBean.class);
        var input = new BufferedReader(new InputStreamReader(System.in));
        Thread member = null;
        for (String line; (line = input.readLine()) != null; ) {
            if (line.isEmpty()) {
                System.out.println(messages.get() + " " + system.getProcessCpuTime());
            } else if (line.equals("leave")) {
                member.interrupt();
                member.join();
                messages.set(0);
            } else {
                member = join(line.split("\t"));
            }
        }
        Runtime.getRuntime().halt(0);
    }

    private Thread join(String[] words) {
        var settings = new Properties();
        for (int i = 1; i < words.length; i++) {
            String[] pair = words[i].split("=", 2);
            settings.put(pair[0], pair[1]);
        }
        var member = new Thread(() -> read(words[0], settings));
        member.start();
        return member;
    }
}
