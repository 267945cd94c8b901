import jakarta.jms.ConnectionFactory;
import org.apache.qpid.jms.JmsConnectionFactory;
import org.springframework.context.annotation.AnnotationConfigApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.jms.annotation.EnableJms;
import org.springframework.jms.annotation.JmsListener;
import org.springframework.jms.config.DefaultJmsListenerContainerFactory;
import org.springframework.jms.core.JmsTemplate;
import org.springframework.messaging.handler.annotation.SendTo;

@EnableJms
public class Listen {
    private static String url;

    public static void main(String[] args) {
        url = args[0];
        try (var context = new AnnotationConfigApplicationContext(Listen.class)) {
            var template = new JmsTemplate(context.getBean(ConnectionFactory.class));
            template.convertAndSend("purchases", "tea");
            System.out.println(template.receiveAndConvert("receipts"));
        }
    }

    @Bean
    public ConnectionFactory connectionFactory() {
        return new JmsConnectionFactory("guest", "guest", url);
    }

    // One transaction acknowledges the purchase and sends the receipt.
    @JmsListener(destination = "purchases")
    @SendTo("receipts")
    public String confirm(String purchase) {
        return "received: " + purchase;
    }

    // Spring Boot defines this bean and the JmsTemplate for you.
    @Bean
    public DefaultJmsListenerContainerFactory jmsListenerContainerFactory(ConnectionFactory connections) {
        var factory = new DefaultJmsListenerContainerFactory();
        factory.setConnectionFactory(connections);
        factory.setSessionTransacted(true);
        return factory;
    }
}
