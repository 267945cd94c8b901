import java.io.*;
import java.util.*;
import java.util.concurrent.*;
import java.util.concurrent.atomic.AtomicInteger;
import org.apache.rocketmq.client.consumer.*;
import org.apache.rocketmq.client.impl.*;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.TopicConfig;
import org.apache.rocketmq.common.constant.ConsumeInitMode;
import org.apache.rocketmq.common.message.*;
import org.apache.rocketmq.remoting.protocol.header.PopMessageRequestHeader;
import org.apache.rocketmq.remoting.protocol.subscription.SubscriptionGroupConfig;

/**
 * Fills one queue of RocketMQ, and drains it with a new group for each request. Workers share a connection. Each pops a batch, and waits
 * until the broker confirms one request with its acks.
 *
 * <p>Arguments: name server, backlog, bytes of a record, records of a batch, longest drain in ms. Reads the number of workers and prints
 * "ready"; then reads "go" and prints the number of acknowledged records.
 */
public record PopWorkers(MQClientAPIImpl api, String brokerName, String address, int backlog, int batch) {
    static final String TOPIC = "jobs";
    static final int TIMEOUT_MS = 30_000;
    static final PrintStream ANSWERS = System.out;

    public static void main(String[] args) throws Exception {
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> {
            error.printStackTrace();
            System.exit(1);
        });
        // The logger of the client prints its own status there.
        System.setOut(new PrintStream(OutputStream.nullOutputStream()));
        var producer = new DefaultMQProducer("filler");
        producer.setNamesrvAddr(args[0]);
        producer.start();
        var api = MQClientManager.getInstance().getOrCreateMQClientInstance(producer).getMQClientAPIImpl();
        var broker = api.getBrokerClusterInfo(TIMEOUT_MS).getBrokerAddrTable().values().iterator().next();
        int backlog = Integer.parseInt(args[1]), batch = Integer.parseInt(args[3]);
        var queue = new PopWorkers(api, broker.getBrokerName(), broker.selectBrokerAddr(), backlog, batch);
        queue.fill(producer, new byte[Integer.parseInt(args[2])]);
        for (var input = new Scanner(System.in); input.hasNextInt(); ) {
            int workers = input.nextInt();
            var group = new SubscriptionGroupConfig();
            group.setGroupName("workers-" + System.nanoTime());
            api.createSubscriptionGroup(queue.address, group, TIMEOUT_MS);
            ANSWERS.println("ready");
            input.next();
            queue.drain(group.getGroupName(), workers, Integer.parseInt(args[4]));
        }
        System.exit(0);
    }

    void fill(DefaultMQProducer producer, byte[] value) throws Exception {
        api.createTopic(address, producer.getCreateTopicKey(), new TopicConfig(TOPIC, 1, 1), TIMEOUT_MS);
        for (int sent = 0; sent < backlog; sent += batch) {
            var messages = new ArrayList<Message>();
            for (int i = 0; i < batch; i++) messages.add(new Message(TOPIC, value));
            producer.send(messages, new MessageQueue(TOPIC, brokerName, 0), TIMEOUT_MS);
        }
    }

    void drain(String group, int count, int longestMs) throws Exception {
        var acknowledged = new AtomicInteger();
        var end = new CountDownLatch(1);
        var pool = Executors.newFixedThreadPool(count);
        var workers = new ArrayList<Future<?>>();
        for (int i = 0; i < count; i++) {
            workers.add(pool.submit(() -> {
                while (end.getCount() > 0) {
                    var popped = pop(group);
                    if (popped.getPopStatus() != PopStatus.FOUND) continue;
                    int total = acknowledged.addAndGet(acknowledge(group, popped.getMsgFoundList()));
                    if (total >= backlog) end.countDown();
                }
                return null;
            }));
        }
        end.await(longestMs, TimeUnit.MILLISECONDS);
        end.countDown();
        for (var worker : workers) if (worker.isDone()) worker.get();
        ANSWERS.println(acknowledged.get());
        for (var worker : workers) worker.get();
        pool.shutdown();
    }

    PopResult pop(String group) throws Exception {
        var request = new PopMessageRequestHeader();
        request.setConsumerGroup(group);
        request.setTopic(TOPIC);
        request.setQueueId(-1);
        request.setMaxMsgNums(batch);
        request.setInitMode(ConsumeInitMode.MIN);
        request.setInvisibleTime(TIMEOUT_MS);
        request.setPollTime(500);
        request.setBornTime(System.currentTimeMillis());
        var reply = new CompletableFuture<PopResult>();
        api.popMessageAsync(brokerName, address, request, TIMEOUT_MS, new PopCallback() {
            public void onSuccess(PopResult result) { reply.complete(result); }
            public void onException(Throwable error) { reply.completeExceptionally(error); }
        });
        return reply.get();
    }

    /** Returns the number of confirmed acks. */
    int acknowledge(String group, List<MessageExt> messages) throws Exception {
        var receipts = messages.stream().map(message -> message.getProperty(MessageConst.PROPERTY_POP_CK)).toList();
        var reply = new CompletableFuture<AckResult>();
        api.batchAckMessageAsync(address, TIMEOUT_MS, new AckCallback() {
            public void onSuccess(AckResult result) { reply.complete(result); }
            public void onException(Throwable error) { reply.completeExceptionally(error); }
        }, TOPIC, group, receipts);
        return reply.get().getStatus() == AckStatus.OK ? messages.size() : 0;
    }
}
