import jakarta.jms.JMSContext;
import jakarta.jms.TransactionRolledBackRuntimeException;
import org.apache.qpid.jms.JmsConnectionFactory;

/** Commits two messages to a queue that has room for one, and retries with one after the rollback. Arguments: QUEUE URL. */
public class FailedCommit {
    public static void main(String[] args) {
        try (var context = new JmsConnectionFactory(args[1]).createContext("guest", "guest", JMSContext.SESSION_TRANSACTED)) {
            var queue = context.createQueue(args[0]);
            try {
                context.createProducer().send(queue, "milk").send(queue, "sugar");
                context.commit();
            } catch (TransactionRolledBackRuntimeException e) {
                context.createProducer().send(queue, "tea");
                context.commit();
            }
            System.out.println("received: " + context.createConsumer(queue).receiveBody(String.class));
        }
    }
}
