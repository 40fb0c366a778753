import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static java.util.concurrent.TimeUnit.SECONDS;

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.lang.reflect.Method;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.Iterator;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Future;
import org.apache.mesos.state.AbstractState;
import org.apache.mesos.state.LevelDBState;
import org.apache.mesos.state.LogState;
import org.apache.mesos.state.State;
import org.apache.mesos.state.Variable;
import org.apache.mesos.state.ZooKeeperState;

/**
 * Uses a state as lines on standard input say, such as "store a text", where "a" is the name of a variable that was
 * fetched. Prints each result or exception as "= RESULT". The arguments are the list of ZooKeeper's servers, and a
 * folder for the path of a log.
 */
public final class Variables {
    static final Map<String, Variable> variables = new HashMap<>();
    static State state;
    /** The state before the latest "log" or "swap". */
    static State former;
    static Future<?> pending;
    /** Whether to call the native methods as classes before Mesos 0.22.1 do. */
    static boolean isOld;

    public static void main(String[] arguments) throws Exception {
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in, UTF_8));
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            try {
                System.out.println("= " + show(call(arguments[0], arguments[1], line.split(" "))));
            } catch (Exception exception) {
                System.out.println("= " + exception);
            }
        }
    }

    static Object call(String servers, String folder, String[] words) throws Exception {
        switch (words[0]) {
            case "open":
                state = words.length == 2
                    ? new ZooKeeperState(servers, 10_000, MILLISECONDS, words[1])
                    : new ZooKeeperState(servers, 0, SECONDS, words[1], words[2], words[3].getBytes(UTF_8));
                return "open";
            case "leveldb": return new LevelDBState("/nonexistent");
            case "log":
                former = state;
                state = new LogState(servers, 10, SECONDS, words[1], 1, folder + "/state");
                return "open";
            case "swap": {
                State other = former;
                former = state;
                state = other;
                return "swapped";
            }
            case "old": return isOld = Boolean.parseBoolean(words[1]);
            case "fetch":
                variables.put(words[1], (Variable) (isOld ? old("fetch", words[1]) : state.fetch(words[1]).get()));
                return variables.get(words[1]);
            case "store": {
                Variable changed = variables.get(words[1]).mutate(words[2].getBytes(UTF_8));
                return isOld ? old("store", changed) : state.store(changed).get(60, SECONDS);
            }
            case "fill": {
                Variable changed = variables.get(words[1]).mutate(new byte[Integer.parseInt(words[2])]);
                return state.store(changed).get().value().length;
            }
            case "expunge": {
                Variable variable = variables.get(words[1]);
                return isOld ? old("expunge", variable) : state.expunge(variable).get();
            }
            case "names": return isOld ? old("names") : state.names().get();
            case "begin":
                pending = state.store(variables.get(words[1]).mutate(words[2].getBytes(UTF_8)));
                return pending.get(1, MILLISECONDS);
            case "status": return pending.cancel(true) + " " + pending.isCancelled() + " " + pending.isDone();
            case "await": return pending.get();
            case "forget":
                state = former = null;
                pending = null;
                variables.clear();
                System.gc();
                System.runFinalization();
                return "forgotten";
            default: throw new IllegalArgumentException(words[0]);
        }
    }

    static Object old(String operation, Object... arguments) throws Exception {
        Object future = invoke("__" + operation, arguments);
        String prefix = "__" + operation + "_";
        Object result = invoke(prefix + "get_timeout", future, 60L, SECONDS);
        invoke(prefix + "get", future);
        boolean isCancelled = (Boolean) invoke(prefix + "cancel", future) || (Boolean) invoke(prefix + "is_cancelled", future);
        if (isCancelled || !(Boolean) invoke(prefix + "is_done", future)) {
            throw new IllegalStateException("the future is not done");
        }
        invoke(prefix + "finalize", future);
        return result;
    }

    static Object invoke(String name, Object... arguments) throws Exception {
        for (Method method : AbstractState.class.getDeclaredMethods()) {
            if (method.getName().equals(name)) {
                method.setAccessible(true);
                return method.invoke(state, arguments);
            }
        }
        throw new NoSuchMethodException(name);
    }

    static Object show(Object result) {
        if (result instanceof Variable) {
            return "'" + new String(((Variable) result).value(), UTF_8) + "'";
        }
        if (result instanceof Iterator) {
            List<Object> names = new ArrayList<>();
            ((Iterator<?>) result).forEachRemaining(names::add);
            return names;
        }
        return result;
    }
}
