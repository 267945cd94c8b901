// Sends with RocketMQTemplate, and receives with a listener. Usage: java Listen.java NAME_SERVER
import java.util.concurrent.CompletableFuture;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.spring.annotation.RocketMQMessageListener;
import org.apache.rocketmq.spring.core.RocketMQListener;
import org.apache.rocketmq.spring.core.RocketMQTemplate;
import org.apache.rocketmq.spring.support.DefaultRocketMQListenerContainer;
import org.springframework.context.support.GenericApplicationContext;

public class Listen {
    static final CompletableFuture<String> received = new CompletableFuture<>();

    @RocketMQMessageListener(topic = "parcels", consumerGroup = "shipping", selectorExpression = "packed")
    public static class Shipping implements RocketMQListener<String> {
        public void onMessage(String parcel) {
            received.complete(parcel);
        }
    }

    public static void main(String[] args) throws Exception {
        System.setProperty("rocketmq.name-server", args[0]);
        try (var context = new GenericApplicationContext()) {
            context.registerBean(RocketMQTemplate.class, () -> template(args[0]));
            context.refresh();
            context.getBean(RocketMQTemplate.class).syncSend("parcels:packed", "tea", 30_000);

            context.registerBean("shipping", DefaultRocketMQListenerContainer.class, () -> container(args[0]));
            context.getBean(DefaultRocketMQListenerContainer.class).start();
            System.out.println(received.get());
        }
    }

    // In Spring Boot, the starter creates these two beans from the property rocketmq.name-server.
    static RocketMQTemplate template(String nameServer) {
        var template = new RocketMQTemplate();
        template.setProducer(new DefaultMQProducer("shop"));
        template.getProducer().setNamesrvAddr(nameServer);
        return template;
    }

    static DefaultRocketMQListenerContainer container(String nameServer) {
        var settings = Shipping.class.getAnnotation(RocketMQMessageListener.class);
        var container = new DefaultRocketMQListenerContainer();
        container.setRocketMQMessageListener(settings);
        container.setRocketMQListener(new Shipping());
        container.setName("shipping");
        container.setNameServer(nameServer);
        container.setTopic(settings.topic());
        container.setConsumerGroup(settings.consumerGroup());
        return container;
    }
}
