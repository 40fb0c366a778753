import com.google.protobuf.ByteString;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.util.ArrayDeque;
import java.util.Arrays;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.mesos.Executor;
import org.apache.mesos.ExecutorDriver;
import org.apache.mesos.MesosExecutorDriver;
import org.apache.mesos.MesosSchedulerDriver;
import org.apache.mesos.Protos.*;
import org.apache.mesos.Scheduler;
import org.apache.mesos.SchedulerDriver;
import org.apache.mesos.scheduler.Protos.AttributeConstraint;
import org.apache.mesos.scheduler.Protos.OfferConstraints;
import org.apache.mesos.scheduler.Protos.OfferConstraints.RoleConstraints;

/**
 * Frameworks that a test controls by lines on standard input, such as "launch a t1 sleep 9", where "a" is the
 * name of a framework. Prints each callback as "a: name arguments", and what a call returns as "a: = RESULT".
 * With the argument "executor" it is an executor that runs tasks until they are killed.
 */
public final class Console {
    static final Map<String, Framework> frameworks = new HashMap<>();

    public static void main(String[] arguments) throws Exception {
        if (arguments[0].equals("executor")) {
            MesosExecutorDriver driver = new MesosExecutorDriver(new Echo());
            System.exit(driver.run() == Status.DRIVER_STOPPED ? 0 : 1);
        }
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            String[] words = line.split(" ", 4);
            if (words[0].equals("end")) {
                return; // Without stopping the drivers.
            }
            if (words[0].equals("new")) {
                frameworks.put(words[1], new Framework(words[1], arguments[0], words[2], words[3]));
            } else if (words[0].equals("forget")) {
                frameworks.remove(words[1]);
                while (Driver.finalized == 0) {
                    System.gc();
                    Thread.sleep(10);
                }
            } else {
                frameworks.get(words[1]).call(words);
            }
        }
    }

    static TaskInfo.Builder task(Offer offer, String id) {
        Resource.Builder cpus = Resource.newBuilder().setName("cpus").setType(Value.Type.SCALAR);
        Resource.Builder mem = Resource.newBuilder().setName("mem").setType(Value.Type.SCALAR);
        return TaskInfo.newBuilder()
            .setName(id)
            .setTaskId(TaskID.newBuilder().setValue(id))
            .setSlaveId(offer.getSlaveId())
            .addResources(cpus.setScalar(Value.Scalar.newBuilder().setValue(0.1)))
            .addResources(mem.setScalar(Value.Scalar.newBuilder().setValue(32)));
    }

    /** Returns the constraints by which a role is only offered agents that have an attribute. */
    static OfferConstraints having(String role, String attribute) {
        AttributeConstraint.Builder constraint = AttributeConstraint.newBuilder();
        constraint.getSelectorBuilder().setAttributeName(attribute);
        constraint.getPredicateBuilder().getExistsBuilder();
        RoleConstraints.Builder constraints = RoleConstraints.newBuilder();
        constraints.addGroupsBuilder().addAttributeConstraints(constraint);
        return OfferConstraints.newBuilder().putRoleConstraints(role, constraints.build()).build();
    }

    /** A driver that tells when it is no longer in use. */
    static final class Driver extends MesosSchedulerDriver {
        static volatile int finalized;

        Driver(Scheduler scheduler, FrameworkInfo info, String master, boolean isImplicit) {
            super(scheduler, info, master, isImplicit);
        }

        Driver(Scheduler scheduler, FrameworkInfo info, String master, boolean isImplicit, Credential credential) {
            super(scheduler, info, master, isImplicit, credential);
        }

        @Override protected void finalize() {
            super.finalize();
            finalized++;
        }
    }

    /** A framework that throws an exception in the callback with the name {@code fails}. */
    static final class Framework implements Scheduler {
        final String name;
        final String fails;
        final FrameworkInfo info;
        final MesosSchedulerDriver driver;
        final ArrayDeque<Offer> offers = new ArrayDeque<>();
        final ArrayDeque<TaskStatus> updates = new ArrayDeque<>();
        ExecutorID executor;
        SlaveID agent;

        Framework(String name, String master, String acknowledgements, String fails) {
            this.name = name;
            this.fails = fails;
            FrameworkInfo.Builder builder = FrameworkInfo.newBuilder().setUser("").setName(name).setPrincipal("java");
            boolean isImplicit = acknowledgements.equals("implicit");
            String suppressed = System.getenv("SUPPRESSED_ROLES");
            if (suppressed != null) {
                List<String> roles = Arrays.asList(suppressed.split(","));
                info = builder.addAllRoles(roles).addCapabilities(
                    FrameworkInfo.Capability.newBuilder().setType(FrameworkInfo.Capability.Type.MULTI_ROLE)).build();
                driver = new MesosSchedulerDriver(this, info, roles, master, isImplicit);
                return;
            }
            info = builder.build();
            Credential.Builder credential = Credential.newBuilder().setPrincipal("java");
            String secret = System.getenv("SECRET");
            driver = secret == null
                ? new Driver(this, info, master, isImplicit)
                : new Driver(this, info, master, isImplicit, credential.setSecret(secret).build());
        }

        void call(String[] words) throws InterruptedException {
            switch (words[0]) {
                case "start": print("= " + driver.start()); break;
                case "join": print("= " + driver.join()); break;
                case "stop": print("= " + driver.stop(words.length > 2)); break;
                case "abort": print("= " + driver.abort()); break;
                case "revive": driver.reviveOffers(Arrays.asList(words[2])); break;
                case "suppress": driver.suppressOffers(Arrays.asList(words[2])); break;
                case "update": driver.updateFramework(info, Arrays.asList(words[2])); break;
                case "constrain":
                    driver.updateFramework(info, Arrays.asList(words[2]), having(words[2], words[3]));
                    print("= constrained");
                    break;
                case "kill": driver.killTask(TaskID.newBuilder().setValue(words[2]).build()); break;
                case "reconcile": driver.reconcileTasks(Collections.emptyList()); break;
                case "acknowledge": driver.acknowledgeStatusUpdate(take(updates)); break;
                case "send":
                    driver.sendFrameworkMessage(executor, agent, words[2].getBytes(StandardCharsets.UTF_8));
                    break;
                case "execute": {
                    CommandInfo command = CommandInfo.newBuilder().setValue(words[3]).build();
                    Offer offer = take(offers);
                    ExecutorInfo.Builder executor = ExecutorInfo.newBuilder()
                        .setExecutorId(ExecutorID.newBuilder().setValue("echo")).setCommand(command);
                    launch(offer, task(offer, words[2]).setExecutor(executor));
                    break;
                }
                case "launch": {
                    Offer offer = take(offers);
                    launch(offer, task(offer, words[2]).setCommand(CommandInfo.newBuilder().setValue(words[3])));
                    break;
                }
                default: throw new IllegalArgumentException(words[0]);
            }
        }

        void launch(Offer offer, TaskInfo.Builder task) {
            driver.launchTasks(Arrays.asList(offer.getId()), Arrays.asList(task.build()));
        }

        synchronized <T> T take(ArrayDeque<T> queue) throws InterruptedException {
            while (queue.isEmpty()) {
                wait();
            }
            return queue.remove();
        }

        void print(String text) {
            System.out.println(name + ": " + text);
        }

        synchronized void callback(String callback, Object... arguments) {
            print(callback + " " + String.join(" ", Arrays.stream(arguments).map(Object::toString).toArray(String[]::new)));
            notifyAll();
            if (callback.equals(fails)) {
                throw new IllegalStateException("thrown by " + callback);
            }
        }

        @Override public void registered(SchedulerDriver driver, FrameworkID id, MasterInfo master) {
            callback("registered", id.getValue(), master.getPort(), master.getVersion());
        }

        @Override public void reregistered(SchedulerDriver driver, MasterInfo master) {
            callback("reregistered", master.getPort());
        }

        @Override public void disconnected(SchedulerDriver driver) {
            callback("disconnected");
        }

        @Override public synchronized void resourceOffers(SchedulerDriver driver, List<Offer> all) {
            offers.addAll(all);
            callback("resourceOffers", all.size());
        }

        @Override public void offerRescinded(SchedulerDriver driver, OfferID offer) {
            callback("offerRescinded");
        }

        @Override public synchronized void statusUpdate(SchedulerDriver driver, TaskStatus status) {
            updates.add(status);
            callback("statusUpdate", status.getTaskId().getValue(), status.getState(), status.getReason());
        }

        @Override public void frameworkMessage(SchedulerDriver driver, ExecutorID from, SlaveID on, byte[] data) {
            executor = from;
            agent = on;
            callback("frameworkMessage", new String(data, StandardCharsets.UTF_8));
        }

        @Override public void slaveLost(SchedulerDriver driver, SlaveID agent) {
            callback("slaveLost");
        }

        @Override public void executorLost(SchedulerDriver driver, ExecutorID executor, SlaveID agent, int status) {
            callback("executorLost", executor.getValue(), status);
        }

        @Override public void error(SchedulerDriver driver, String message) {
            callback("error", message);
        }
    }

    /** An executor that tells its scheduler of each callback. */
    static final class Echo implements Executor {
        void tell(ExecutorDriver driver, String text) {
            driver.sendFrameworkMessage(text.getBytes(StandardCharsets.UTF_8));
        }

        void update(ExecutorDriver driver, TaskID task, TaskState state) {
            driver.sendStatusUpdate(TaskStatus.newBuilder().setTaskId(task).setState(state)
                .setData(ByteString.copyFromUtf8("data")).build());
        }

        @Override public void registered(ExecutorDriver driver, ExecutorInfo executor, FrameworkInfo framework, SlaveInfo agent) {
            tell(driver, "registered " + executor.getExecutorId().getValue() + " of " + framework.getName());
        }

        @Override public void reregistered(ExecutorDriver driver, SlaveInfo agent) {
            tell(driver, "reregistered");
        }

        @Override public void disconnected(ExecutorDriver driver) {}

        @Override public void launchTask(ExecutorDriver driver, TaskInfo task) {
            update(driver, task.getTaskId(), TaskState.TASK_RUNNING);
        }

        @Override public void killTask(ExecutorDriver driver, TaskID task) {
            update(driver, task, TaskState.TASK_KILLED);
            driver.stop();
        }

        @Override public void frameworkMessage(ExecutorDriver driver, byte[] data) {
            tell(driver, "echo " + new String(data, StandardCharsets.UTF_8));
        }

        @Override public void shutdown(ExecutorDriver driver) {
            driver.stop();
        }

        @Override public void error(ExecutorDriver driver, String message) {
            System.err.println(message);
        }
    }
}
