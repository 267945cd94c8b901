import org.apache.qpid.jms.JmsConnectionFactory;

public class Subscribe {
    public static void main(String[] args) {
        try (var context = new JmsConnectionFactory(args[0]).createContext("guest", "guest")) {
            context.setClientID("billing");
            var orders = context.createTopic("orders.*");
            context.createDurableConsumer(orders, "large", "amount > 100", false).close();

            // The subscription collects matching messages while it has no consumer.
            var europe = context.createTopic("orders.eu");
            context.createProducer().setProperty("amount", 5).send(europe, "milk");
            context.createProducer().setProperty("amount", 500).setDeliveryDelay(1000).send(europe, "tea");

            var consumer = context.createDurableConsumer(orders, "large", "amount > 100", false);
            System.out.println("received: " + consumer.receiveBody(String.class));
        }
    }
}
