import jakarta.jms.*;
import java.util.*;
import java.util.concurrent.*;
import org.apache.qpid.jms.JmsConnectionFactory;

/**
 * Sends persistent 1 kB messages through Qpid JMS, and fails unless each message arrives exactly once.
 *
 * <p>Reads lines with a port, a duration in ms, a workload and its parameter. Prints the number of messages and the elapsed ms for each.
 */
public class JmsWorkloads implements AutoCloseable {
    static final byte[] BODY = new byte[1_000];
    static final int TIMEOUT_MS = 60_000;
    static final int CIRCULATING_MESSAGES = 500;

    final List<Connection> connections = new ArrayList<>();
    final Set<Integer> pending = ConcurrentHashMap.newKeySet();
    final ConnectionFactory factory;
    final long durationMs;
    long startNs;
    int sent;

    JmsWorkloads(int port, long durationMs) {
        this.factory = new JmsConnectionFactory("guest", "guest", "amqp://127.0.0.1:" + port);
        this.durationMs = durationMs;
    }

    public static void main(String[] args) throws Exception {
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> fail(error));
        System.setProperty("org.slf4j.simpleLogger.defaultLogLevel", "error");
        new Random(1).nextBytes(BODY);
        for (var input = new Scanner(System.in); input.hasNextInt(); ) {
            String result;
            try (var run = new JmsWorkloads(input.nextInt(), input.nextLong())) {
                result = switch (input.next()) {
                    case "send" -> run.send(input.nextInt());
                    case "transacted" -> run.transact(input.nextInt());
                    default -> throw new IllegalArgumentException("Unknown workload.");
                };
            }
            System.out.println(result);
        }
    }

    /** Sends to a queue that has one consumer. With one message in flight, the sends are synchronous. */
    String send(int inFlight) throws Exception {
        var session = connect(Session.AUTO_ACKNOWLEDGE);
        var queue = session.createQueue("sends");
        connect(Session.AUTO_ACKNOWLEDGE).createConsumer(queue).setMessageListener(this::onMessage);
        var producer = session.createProducer(queue);
        var window = new Semaphore(inFlight);
        var listener = new CompletionListener() {
            public void onCompletion(Message message) { window.release(); }
            public void onException(Message message, Exception error) { fail(error); }
        };
        for (startNs = System.nanoTime(); elapsedMs() < durationMs; ) {
            if (inFlight == 1) {
                producer.send(next(session));
            } else {
                window.acquire();
                producer.send(next(session), listener);
            }
        }
        window.acquire(inFlight);
        return awaitDeliveries();
    }

    /** Each transaction moves messages from one queue to another. When the source is empty, the queues swap their roles. */
    String transact(int messagesPerCommit) throws Exception {
        var session = connect(Session.SESSION_TRANSACTED);
        Destination left = session.createQueue("left"), right = session.createQueue("right");
        var consumers = List.of(session.createConsumer(left), session.createConsumer(right));
        var producers = List.of(session.createProducer(left), session.createProducer(right));
        while (sent < CIRCULATING_MESSAGES) producers.get(0).send(next(session));
        session.commit();

        int moved = 0;
        for (startNs = System.nanoTime(); elapsedMs() < durationMs; session.commit()) {
            int source = moved / CIRCULATING_MESSAGES % 2;
            for (int i = 0; i < messagesPerCommit; i++, moved++) producers.get(1 - source).send(receive(consumers.get(source)));
        }
        var result = moved + " " + elapsedMs();

        for (int end = moved + CIRCULATING_MESSAGES; moved < end; moved++) {
            onMessage(receive(consumers.get(moved / CIRCULATING_MESSAGES % 2)));
        }
        session.commit();
        return result;
    }

    Session connect(int sessionMode) throws JMSException {
        var connection = factory.createConnection();
        connections.add(connection);
        connection.start();
        return connection.createSession(sessionMode);
    }

    Message next(Session session) throws JMSException {
        var message = session.createBytesMessage();
        message.writeBytes(BODY);
        message.setIntProperty("number", sent);
        pending.add(sent++);
        return message;
    }

    static Message receive(MessageConsumer consumer) throws JMSException {
        return Objects.requireNonNull(consumer.receive(TIMEOUT_MS), "A message is missing.");
    }

    void onMessage(Message message) {
        try {
            if (!pending.remove(message.getIntProperty("number"))) fail(new Exception("A message arrived twice."));
        } catch (JMSException error) {
            fail(error);
        }
    }

    String awaitDeliveries() throws Exception {
        for (; !pending.isEmpty(); Thread.sleep(1)) {
            if (elapsedMs() > durationMs + TIMEOUT_MS) throw new TimeoutException(pending.size() + " messages are missing.");
        }
        return sent + " " + elapsedMs();
    }

    long elapsedMs() {
        return (System.nanoTime() - startNs) / 1_000_000;
    }

    public void close() throws JMSException {
        for (var connection : connections) connection.close();
    }

    static void fail(Throwable error) {
        error.printStackTrace();
        System.exit(1);
    }
}
