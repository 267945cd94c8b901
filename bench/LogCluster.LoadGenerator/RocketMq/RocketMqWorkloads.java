import java.io.*;
import java.nio.ByteBuffer;
import java.util.*;
import java.util.concurrent.*;
import java.util.concurrent.atomic.*;
import java.util.concurrent.locks.LockSupport;
import java.util.function.Consumer;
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
 * <p>Reads lines with a port, a duration in ms, a workload and its parameter. For each line, prints the number of messages, the elapsed ms
 * and the median time from send to delivery in microseconds.
 */
public class RocketMqWorkloads {
    static final String PLAIN = "plain", ORDERED = "ordered", BACKLOG = "backlog", WIDE = "wide";
    static final Map<String, Integer> QUEUE_COUNTS = Map.of(PLAIN, 4, ORDERED, 16, BACKLOG, 8, WIDE, 64);
    static final byte[] BODY = new byte[1_000];
    static final int TIMEOUT_MS = 60_000;

    /** Producers stay this close to the consumer, so that a run ends soon after its duration. */
    static final int PENDING_MAX = 10_000;

    /** The send time of each undelivered message, by message number. */
    final Map<Integer, Long> pending = new ConcurrentHashMap<>();
    final Queue<Long> latenciesNs = new ConcurrentLinkedQueue<>();
    final AtomicInteger sent = new AtomicInteger();
    final TransactionMQProducer producer = new TransactionMQProducer("sender");
    volatile long lastDeliveryNs;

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
        for (var topic : QUEUE_COUNTS.entrySet()) {
            producer.createTopic(producer.getCreateTopicKey(), topic.getKey(), topic.getValue(), null);
        }
        for (var topic : List.of(PLAIN, ORDERED, WIDE)) {
            for (int queue = 0; queue < QUEUE_COUNTS.get(topic); queue++) sendTo(topic, queue);
            consume(topic, this::receive);
        }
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
        latenciesNs.clear();
        long before = sent.get(), startNs = System.nanoTime(), endNs = startNs + durationMs * 1_000_000;
        switch (workload) {
            case "sync" -> repeat(parameter, endNs, thread -> producer.send(next(PLAIN)));
            case "transactional" -> repeat(parameter, endNs, thread -> producer.sendMessageInTransaction(next(PLAIN), null));
            case "ordered" -> repeat(parameter, endNs, thread -> sendTo(ORDERED, thread));
            case "batch" -> repeat(1, endNs, thread -> sendBatch(PLAIN, parameter));
            case "async" -> repeat(1, endNs, thread -> sendAsynchronously(PLAIN, window));
            case "paced" -> sendAtRate(parameter, endNs);
            case "backlog" -> {
                while (System.nanoTime() < endNs) sendBatch(BACKLOG, parameter);
                startNs = drainBacklog();
            }
            default -> throw new IllegalArgumentException("Unknown workload " + workload + ".");
        }
        awaitDeliveries();
        long medianNs = latenciesNs.stream().sorted().toList().get(latenciesNs.size() / 2);
        return (sent.get() - before) + " " + (lastDeliveryNs - startNs) / 1_000_000 + " " + medianNs / 1_000;
    }

    void repeat(int threads, long endNs, Send send) throws Exception {
        var started = new AtomicInteger();
        Callable<Void> loop = () -> {
            int thread = started.getAndIncrement();
            while (System.nanoTime() < endNs) {
                if (pending.size() < PENDING_MAX) send.run(thread);
                else Thread.sleep(1);
            }
            return null;
        };
        var pool = Executors.newFixedThreadPool(threads);
        for (var result : pool.invokeAll(Collections.nCopies(threads, loop))) result.get();
        pool.shutdown();
    }

    void sendAtRate(int perSecond, long endNs) throws Exception {
        var window = new Semaphore(perSecond);
        for (long dueNs = System.nanoTime(); dueNs < endNs; dueNs += 1_000_000_000 / perSecond) {
            LockSupport.parkNanos(dueNs - System.nanoTime());
            sendAsynchronously(WIDE, window);
        }
    }

    /** Returns the time of the first delivery, so that the consumer's startup is not measured. */
    long drainBacklog() throws Exception {
        var firstNs = new AtomicLong();
        var consumer = consume(BACKLOG, message -> {
            firstNs.compareAndSet(0, System.nanoTime());
            receive(message);
        });
        awaitDeliveries();
        consumer.shutdown();
        return firstNs.get();
    }

    void sendTo(String topic, int queue) throws Exception {
        producer.send(next(topic), (queues, message, argument) -> queues.get(queue), null);
    }

    void sendBatch(String topic, int size) throws Exception {
        producer.send(Stream.generate(() -> next(topic)).limit(size).toList());
    }

    void sendAsynchronously(String topic, Semaphore window) throws Exception {
        window.acquire();
        producer.send(next(topic), new SendCallback() {
            public void onSuccess(SendResult result) { window.release(); }
            public void onException(Throwable error) { fail(error); }
        });
    }

    Message next(String topic) {
        int number = sent.getAndIncrement();
        pending.put(number, System.nanoTime());
        return new Message(topic, ByteBuffer.wrap(BODY.clone()).putInt(number).array());
    }

    DefaultMQPushConsumer consume(String topic, Consumer<MessageExt> listener) throws Exception {
        var consumer = new DefaultMQPushConsumer(topic + "-receiver");
        consumer.setNamesrvAddr(producer.getNamesrvAddr());
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        consumer.setConsumeMessageBatchMaxSize(32);
        consumer.subscribe(topic, "*");
        if (topic.equals(ORDERED)) {
            consumer.registerMessageListener((MessageListenerOrderly) (messages, context) -> {
                messages.forEach(listener);
                return ConsumeOrderlyStatus.SUCCESS;
            });
        } else {
            consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
                messages.forEach(listener);
                return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
            });
        }
        consumer.start();
        return consumer;
    }

    /** Records a delivery, unless it is a duplicate. The message leaves the pending set last, because that may end the run. */
    void receive(MessageExt message) {
        pending.computeIfPresent(ByteBuffer.wrap(message.getBody()).getInt(), (number, sentNs) -> {
            lastDeliveryNs = System.nanoTime();
            latenciesNs.add(lastDeliveryNs - sentNs);
            return null;
        });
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
        void run(int thread) throws Exception;
    }
}
