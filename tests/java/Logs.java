import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static java.util.concurrent.TimeUnit.SECONDS;

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Random;
import org.apache.mesos.Log;

/**
 * Uses logs as lines on standard input say, such as "append a text", where "a" stands for one machine with its log,
 * reader and writer. Prints each result or exception as "= RESULT". The arguments are the list of ZooKeeper's servers,
 * and the folder of the machines' paths.
 */
public final class Logs {
    static final Map<String, Logs> machines = new HashMap<>();
    static long timeoutMillis = 60_000;

    final Log log;
    final Log.Reader reader;
    Log.Writer writer;

    Logs(Log log) {
        this.log = log;
        reader = new Log.Reader(log);
    }

    public static void main(String[] arguments) throws Exception {
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in, UTF_8));
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            try {
                System.out.println("= " + call(arguments[0], arguments[1], line.split(" ")));
            } catch (Exception exception) {
                System.out.println("= " + exception);
            }
        }
    }

    static Object call(String servers, String folder, String[] words) throws Exception {
        switch (words[0]) {
            case "open": {
                String path = folder + "/" + words[1];
                machines.put(words[1], new Logs(words.length == 3
                    ? new Log(1, path, servers, 10, SECONDS, words[2])
                    : new Log(1, path, servers, 10, SECONDS, words[2], "digest", words[3].getBytes(UTF_8))));
                return "open";
            }
            case "replicas": return new Log(1, folder, Collections.emptySet());
            case "timeout": return timeoutMillis = Long.parseLong(words[1]);
            case "forget":
                machines.clear();
                System.gc();
                System.runFinalization();
                return "forgotten";
            default: return machines.get(words[1]).call(words);
        }
    }

    Object call(String[] words) throws Exception {
        switch (words[0]) {
            case "elect":
                writer = new Log.Writer(log, timeoutMillis, MILLISECONDS, 2);
                return "made";
            case "append": return number(writer.append(words[2].getBytes(UTF_8), timeoutMillis, MILLISECONDS));
            case "fill": return number(writer.append(noise(Integer.parseInt(words[2])), timeoutMillis, MILLISECONDS));
            case "truncate": return number(writer.truncate(position(Long.parseLong(words[2])), timeoutMillis, MILLISECONDS));
            case "range": return number(reader.beginning()) + ".." + number(reader.ending());
            case "catchup": return number(reader.catchup(timeoutMillis, MILLISECONDS));
            case "read": return read(Long.parseLong(words[2]), Long.parseLong(words[3]));
            case "replay": {
                // As Aurora does: one position at a time.
                List<String> all = new ArrayList<>();
                for (long at = number(reader.beginning()), end = number(reader.ending()); at <= end; at++) {
                    all.addAll(read(at, at));
                }
                return all;
            }
            default: throw new IllegalArgumentException(words[0]);
        }
    }

    /** Returns each entry as "position:text", or with its size if it is from "fill". */
    List<String> read(long from, long to) throws Exception {
        List<String> all = new ArrayList<>();
        for (Log.Entry entry : reader.read(position(from), position(to), timeoutMillis, MILLISECONDS)) {
            boolean isNoise = Arrays.equals(entry.data, noise(entry.data.length));
            all.add(number(entry.position) + ":" + (isNoise ? entry.data.length + "B" : new String(entry.data, UTF_8)));
        }
        return all;
    }

    /** Returns bytes that can't be compressed. */
    static byte[] noise(int size) {
        byte[] data = new byte[size];
        new Random(size).nextBytes(data);
        return data;
    }

    Log.Position position(long number) {
        return log.position(ByteBuffer.allocate(8).putLong(number).array());
    }

    static long number(Log.Position position) {
        return ByteBuffer.wrap(position.identity()).getLong();
    }
}
