import org.apache.qpid.jms.JmsConnectionFactory;

/** Sends one message over AMQP 1.0 with Qpid JMS, and receives it. Usage: java Hello.java amqp://HOST:PORT */
public class Hello {
    public static void main(String[] args) {
        try (var context = new JmsConnectionFactory(args[0]).createContext("guest", "guest")) {
            var orders = context.createQueue("orders");
            context.createProducer().send(orders, "tea"); // Returns when the message is durable.
            System.out.println("received: " + context.createConsumer(orders).receiveBody(String.class));
        }
    }
}
