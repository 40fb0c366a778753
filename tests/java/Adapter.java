import java.util.concurrent.CountDownLatch;
import org.apache.mesos.v1.Protos.*;
import org.apache.mesos.v1.scheduler.Mesos;
import org.apache.mesos.v1.scheduler.Protos.Call;
import org.apache.mesos.v1.scheduler.Protos.Event;
import org.apache.mesos.v1.scheduler.Scheduler;

/**
 * A framework of the v1 API that runs one task and ends. The arguments are the name of the class that connects it,
 * the master, and the event at which it throws an exception.
 */
public final class Adapter implements Scheduler {
    final String fails;
    final CountDownLatch ended = new CountDownLatch(1);
    FrameworkID id;
    boolean launched;

    Adapter(String fails) {
        this.fails = fails;
    }

    /** Whether to reserve resources instead of launching a task. */
    static final boolean RESERVES = System.getenv("ADAPTER_RESERVES") != null;

    public static void main(String[] arguments) throws Exception {
        Adapter scheduler = new Adapter(arguments[2]);
        Class<?> type = Class.forName("org.apache.mesos.v1.scheduler." + arguments[0]);
        boolean isOld = arguments[0].equals("V0Mesos");
        Mesos mesos = isOld
            ? (Mesos) type.getConstructor(Scheduler.class, FrameworkInfo.class, String.class)
                .newInstance(scheduler, scheduler.framework(), arguments[1])
            : (Mesos) type.getConstructor(Scheduler.class, String.class).newInstance(scheduler, arguments[1]);
        scheduler.ended.await();
        if (scheduler.id != null) {
            mesos.send(scheduler.call(Call.Type.TEARDOWN).build());
        }
        System.out.println("torn down");
    }

    FrameworkInfo framework() {
        return FrameworkInfo.newBuilder().setUser(System.getProperty("user.name")).setName("adapter")
            .setRole(RESERVES ? "ads" : "*").build();
    }

    Call.Builder call(Call.Type type) {
        Call.Builder call = Call.newBuilder().setType(type);
        return id == null ? call : call.setFrameworkId(id);
    }

    @Override public void connected(Mesos mesos) {
        System.out.println("connected");
        mesos.send(call(Call.Type.SUBSCRIBE)
            .setSubscribe(Call.Subscribe.newBuilder().setFrameworkInfo(framework())).build());
    }

    @Override public void disconnected(Mesos mesos) {
        System.out.println("disconnected");
    }

    @Override public void received(Mesos mesos, Event event) {
        System.out.println("received " + event.getType());
        switch (event.getType()) {
            case SUBSCRIBED:
                id = event.getSubscribed().getFrameworkId();
                break;
            case OFFERS:
                if (!launched) {
                    launched = true;
                    if (RESERVES) {
                        reserve(mesos, event.getOffers().getOffers(0));
                    } else {
                        launch(mesos, event.getOffers().getOffers(0));
                    }
                }
                break;
            case UPDATE: {
                TaskStatus status = event.getUpdate().getStatus();
                System.out.println(status.getState());
                mesos.send(call(Call.Type.ACKNOWLEDGE).setAcknowledge(Call.Acknowledge.newBuilder()
                    .setAgentId(status.getAgentId()).setTaskId(status.getTaskId()).setUuid(status.getUuid())).build());
                if (status.getState() == TaskState.TASK_FINISHED) {
                    ended.countDown();
                }
                break;
            }
            case UPDATE_OPERATION_STATUS:
                operationUpdate(mesos, event.getUpdateOperationStatus().getStatus());
                break;
            case ERROR:
                System.out.println(event.getError().getMessage());
                id = null;
                ended.countDown();
                break;
            default:
                break;
        }
        if (event.getType().toString().equals(fails)) {
            throw new IllegalStateException("thrown by received");
        }
    }

    void launch(Mesos mesos, Offer offer) {
        TaskInfo.Builder task = TaskInfo.newBuilder()
            .setName("task").setTaskId(TaskID.newBuilder().setValue("task")).setAgentId(offer.getAgentId())
            .setCommand(CommandInfo.newBuilder().setValue("true"))
            .addResources(resource("cpus", 0.1)).addResources(resource("mem", 32));
        Offer.Operation launch = Offer.Operation.newBuilder().setType(Offer.Operation.Type.LAUNCH)
            .setLaunch(Offer.Operation.Launch.newBuilder().addTaskInfos(task)).build();
        mesos.send(call(Call.Type.ACCEPT)
            .setAccept(Call.Accept.newBuilder().addOfferIds(offer.getId()).addOperations(launch)).build());
    }

    void reserve(Mesos mesos, Offer offer) {
        Resource.Builder cpus = resource("cpus", 1).toBuilder().setRole("ads")
            .setReservation(Resource.ReservationInfo.newBuilder());
        Offer.Operation.Builder reserve = Offer.Operation.newBuilder().setType(Offer.Operation.Type.RESERVE)
            .setId(OperationID.newBuilder().setValue("reserve"))
            .setReserve(Offer.Operation.Reserve.newBuilder().addResources(cpus));
        mesos.send(call(Call.Type.ACCEPT)
            .setAccept(Call.Accept.newBuilder().addOfferIds(offer.getId()).addOperations(reserve)).build());
    }

    /** Acknowledges the agent's status and asks for it again. The master's answer has no UUID. */
    void operationUpdate(Mesos mesos, OperationStatus status) {
        System.out.println(status.getState());
        if (!status.hasUuid()) {
            ended.countDown();
            return;
        }
        mesos.send(call(Call.Type.ACKNOWLEDGE_OPERATION_STATUS)
            .setAcknowledgeOperationStatus(Call.AcknowledgeOperationStatus.newBuilder().setAgentId(status.getAgentId())
                .setOperationId(status.getOperationId()).setUuid(status.getUuid().getValue())).build());
        mesos.send(call(Call.Type.RECONCILE_OPERATIONS)
            .setReconcileOperations(Call.ReconcileOperations.newBuilder().addOperations(
                Call.ReconcileOperations.Operation.newBuilder().setOperationId(status.getOperationId()))).build());
    }

    static Resource resource(String name, double value) {
        return Resource.newBuilder().setName(name).setType(Value.Type.SCALAR)
            .setScalar(Value.Scalar.newBuilder().setValue(value)).build();
    }
}
