import jakarta.jms.JMSContext;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import org.apache.qpid.jms.JmsConnectionFactory;

/** Moves the ready messages of a queue to another broker, in order. Arguments: SOURCE_URL TARGET_URL QUEUE. */
public class MoveQueue {
    public static void main(String[] args) throws JMSException {
        try (var source = new JmsConnectionFactory(args[0]).createContext(JMSContext.CLIENT_ACKNOWLEDGE);
             var target = new JmsConnectionFactory(args[1]).createContext()) {
            var consumer = source.createConsumer(source.createQueue(args[2]));
            var queue = target.createQueue(args[2]);
            long count = 0;
            for (Message message; (message = consumer.receive(5000)) != null; count++) {
                long expiry = message.getJMSExpiration();
                long ttl = expiry == 0 ? 0 : Math.max(1, expiry - System.currentTimeMillis());
                target.createProducer().setPriority(message.getJMSPriority()).setTimeToLive(ttl).send(queue, message);
                source.acknowledge(); // The message is now durable at the target.
            }
            System.out.println("moved: " + count);
            if (count == 0) {
                throw new JMSException("No message arrived. Check the queue name, and stop its other consumers.");
            }
        }
    }
}
