import java.io.*;
import java.nio.ByteBuffer;
import java.util.*;
import java.util.concurrent.*;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.*;
import org.apache.rocketmq.client.producer.*;
import org.apache.rocketmq.common.message.Message;

/**
 * Sends timer messages to one queue of RocketMQ, and measures how late a consumer gets them.
 *
 * <p>Arguments: name server, bytes of a record. Reads lines with count, rate and delay in ms, and prints a result for each. With rate 0 all
 * are due at the same time.
 */
public class Timers {
    static final String TOPIC = "timers";
    static final BlockingQueue<Long> LATENESS = new LinkedBlockingQueue<>();

    public static void main(String[] args) throws Exception {
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> fail(error));
        var answers = System.out;
        System.setOut(new PrintStream(OutputStream.nullOutputStream()));
        var producer = new DefaultMQProducer("sender");
        producer.setNamesrvAddr(args[0]);
        producer.setSendMsgTimeout(30_000);
        producer.start();
        producer.createTopic(producer.getCreateTopicKey(), TOPIC, 1, null);
        consume(args[0]);
        for (var input = new Scanner(System.in); input.hasNextInt(); ) {
            int count = input.nextInt(), rate = input.nextInt();
            send(producer, Integer.parseInt(args[1]), count, rate, input.nextInt());
            var late = new long[count];
            for (int i = 0; i < count; i++) late[i] = Objects.requireNonNull(LATENESS.poll(2, TimeUnit.MINUTES), "a message is missing");
            Arrays.sort(late);
            if (rate == 0) answers.printf("%,d a second%n", count * 1000L / (late[count - 1] - late[0]));
            else answers.printf("late by %d ms (least), %d ms (median), %d ms (99 %%)%n", late[0], late[count / 2], late[count / 100 * 99]);
        }
    }

    static void consume(String nameServer) throws Exception {
        var consumer = new DefaultMQPushConsumer("receiver");
        consumer.setNamesrvAddr(nameServer);
        consumer.setConsumeMessageBatchMaxSize(32);
        consumer.subscribe(TOPIC, "*");
        consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
            for (var message : messages) LATENESS.add(System.currentTimeMillis() - ByteBuffer.wrap(message.getBody()).getLong());
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        consumer.start();
    }

    static void send(DefaultMQProducer producer, int bytes, int count, int rate, int delayMs) throws Exception {
        var inFlight = new Semaphore(500);
        long startMs = System.currentTimeMillis();
        for (int i = 0; i < count; i++) {
            long atMs = startMs + (rate == 0 ? 0 : i * 1000L / rate);
            while (System.currentTimeMillis() < atMs) Thread.sleep(1);
            var message = new Message(TOPIC, ByteBuffer.allocate(bytes).putLong(atMs + delayMs).array());
            message.setDeliverTimeMs(atMs + delayMs);
            inFlight.acquire();
            producer.send(message, new SendCallback() {
                public void onSuccess(SendResult result) { inFlight.release(); }
                public void onException(Throwable error) { fail(error); }
            });
        }
    }

    static void fail(Throwable error) {
        error.printStackTrace();
        System.exit(1);
    }
}
