import java.io.*;
import java.nio.ByteBuffer;
import java.util.*;
import java.util.concurrent.*;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.stream.Stream;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.*;
import org.apache.rocketmq.client.producer.*;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.*;

/**
 * Sends 1 kB messages to a push consumer through the RocketMQ client, and fails unless each message arrives. Each broker keeps its
 * clients between runs, because a new consumer would first wait for a rebalance.
 *
 * <p>Reads lines with a port, a duration in ms, a workload and its parameter. Prints the number of messages and the elapsed ms for each.
 */
public class RocketMqWorkloads {
    static final String TOPIC = "load";
    static final byte[] BODY = new byte[1_000];
    static final int TIMEOUT_MS = 60_000;

    /** Producers stay this close to the consumer, so that a run ends soon after its duration. */
    static final int PENDING_MAX = 10_000;

    final Set<Integer> pending = ConcurrentHashMap.newKeySet();
    final AtomicInteger sent = new AtomicInteger();
    final TransactionMQProducer producer = new TransactionMQProducer("sender");

    @SuppressWarnings("deprecation")
    RocketMqWorkloads(int port) throws Exception {
        producer.setNamesrvAddr("127.0.0.1:" + port);
        producer.setSendMsgTimeout(TIMEOUT_MS);
        producer.setTransactionListener(new TransactionListener() {
            public LocalTransactionState executeLocalTransaction(Message message, Object argument) {
                return LocalTransactionState.COMMIT_MESSAGE;
            }

            public LocalTransactionState checkLocalTransaction(MessageExt message) {
                return LocalTransactionState.COMMIT_MESSAGE;
            }
        });
        producer.start();
        producer.createTopic(producer.getCreateTopicKey(), TOPIC, 4, null);
        producer.send(next());

        var consumer = new DefaultMQPushConsumer("receiver");
        consumer.setNamesrvAddr(producer.getNamesrvAddr());
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        consumer.setConsumeMessageBatchMaxSize(32);
        consumer.subscribe(TOPIC, "*");
        consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
            for (var message : messages) pending.remove(ByteBuffer.wrap(message.getBody()).getInt());
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        consumer.start();
        awaitDeliveries();
    }

    public static void main(String[] args) throws Exception {
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> fail(error));
        var results = System.out;
        // The logger of the client prints its own status there.
        System.setOut(new PrintStream(OutputStream.nullOutputStream()));
        new Random(1).nextBytes(BODY);
        var brokers = new HashMap<Integer, RocketMqWorkloads>();
        for (var input = new Scanner(System.in); input.hasNextInt(); ) {
            int port = input.nextInt();
            if (!brokers.containsKey(port)) brokers.put(port, new RocketMqWorkloads(port));
            results.println(brokers.get(port).run(input.nextLong(), input.next(), input.nextInt()));
        }
        System.exit(0);
    }

    String run(long durationMs, String workload, int parameter) throws Exception {
        var window = new Semaphore(parameter);
        long before = sent.get(), startNs = System.nanoTime(), endNs = startNs + durationMs * 1_000_000;
        switch (workload) {
            case "sync" -> repeat(parameter, endNs, () -> producer.send(next()));
            case "transactional" -> repeat(parameter, endNs, () -> producer.sendMessageInTransaction(next(), null));
            case "batch" -> repeat(1, endNs, () -> producer.send(Stream.generate(this::next).limit(parameter).toList()));
            case "async" -> repeat(1, endNs, () -> sendAsynchronously(window));
            default -> throw new IllegalArgumentException("Unknown workload " + workload + ".");
        }
        awaitDeliveries();
        return (sent.get() - before) + " " + (System.nanoTime() - startNs) / 1_000_000;
    }

    void repeat(int threads, long endNs, Send send) throws Exception {
        Callable<Void> loop = () -> {
            while (System.nanoTime() < endNs) {
                if (pending.size() < PENDING_MAX) send.run();
                else Thread.sleep(1);
            }
            return null;
        };
        var pool = Executors.newFixedThreadPool(threads);
        for (var result : pool.invokeAll(Collections.nCopies(threads, loop))) result.get();
        pool.shutdown();
    }

    void sendAsynchronously(Semaphore window) throws Exception {
        window.acquire();
        producer.send(next(), new SendCallback() {
            public void onSuccess(SendResult result) { window.release(); }
            public void onException(Throwable error) { fail(error); }
        });
    }

    Message next() {
        int number = sent.getAndIncrement();
        pending.add(number);
        return new Message(TOPIC, ByteBuffer.wrap(BODY.clone()).putInt(number).array());
    }

    void awaitDeliveries() throws Exception {
        for (long endMs = System.currentTimeMillis() + TIMEOUT_MS; !pending.isEmpty(); Thread.sleep(1)) {
            if (System.currentTimeMillis() > endMs) throw new TimeoutException(pending.size() + " messages are missing.");
        }
    }

    static void fail(Throwable error) {
        error.printStackTrace();
        System.exit(1);
    }

    interface Send {
        void run() throws Exception;
    }
}
