import com.rabbitmq.client.*;
import java.io.IOException;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.LinkedBlockingQueue;

/** The tour of AmqpClientTests with RabbitMQ's Java client. Arguments: URI NAME */
public class RabbitTour {
    public static void main(String[] args) throws Exception {
        var factory = new ConnectionFactory();
        factory.setUri(args[0]);
        try (var connection = factory.newConnection()) {
            publish(connection.createChannel(), args[1]);
            consume(connection.createChannel(), connection.createChannel(), args[1]);
        }
    }

    static void publish(Channel channel, String name) throws Exception {
        channel.confirmSelect();
        channel.exchangeDeclare(name, "topic", true);
        channel.queueDeclare(name, true, false, false, null);
        channel.queueBind(name, name, "order.*");
        var temporary = channel.queueDeclare().getQueue();
        channel.queueBind(temporary, name, "#.large");

        channel.addReturnListener(returned -> System.out.println("returned " + returned.getReplyCode()));
        Map<String, Object> headers = Map.of("count", 7, "shop", Map.of("city", "Oslo"));
        var properties = MessageProperties.PERSISTENT_TEXT_PLAIN.builder().headers(headers).build();
        channel.basicPublish(name, "order.paid", properties, "one".getBytes());
        channel.basicPublish(name, "order.paid", properties, "two".getBytes());
        channel.basicPublish(name, "large", null, new byte[300_000]);
        channel.basicPublish(name, "nowhere", true, null, "lost".getBytes());
        channel.waitForConfirmsOrDie();
        System.out.println("ready " + channel.messageCount(name));
        System.out.println("large " + channel.basicGet(temporary, true).getBody().length);
    }

    static void consume(Channel channel, Channel other, String name) throws Exception {
        var inbox = new LinkedBlockingQueue<Optional<Delivery>>();
        channel.basicQos(1);
        channel.basicConsume(name, false, (tag, delivery) -> inbox.add(Optional.of(delivery)), tag -> inbox.add(Optional.empty()));
        for (var next = inbox.take(); next.isPresent(); next = inbox.take()) {
            var body = new String(next.get().getBody());
            var envelope = next.get().getEnvelope();
            var properties = next.get().getProperties();
            var count = (int) properties.getHeaders().get("count");
            var city = ((Map<?, ?>) properties.getHeaders().get("shop")).get("city");
            System.out.printf("%s %s %s %d %s%n", body, envelope.isRedeliver(), properties.getContentType(), count + 1, city);
            if (body.equals("two")) other.queueDelete(name);
            else if (envelope.isRedeliver()) channel.basicAck(envelope.getDeliveryTag(), false);
            else channel.basicNack(envelope.getDeliveryTag(), false, true);
        }
        System.out.println("cancelled");
        try {
            other.queueDeclarePassive(name);
        } catch (IOException e) {
            System.out.println("closed " + ((AMQP.Channel.Close) other.getCloseReason().getReason()).getReplyCode());
        }
    }
}
