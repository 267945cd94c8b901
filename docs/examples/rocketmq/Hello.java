// Sends and receives one message. Usage: java Hello.java NAME_SERVER [ACCESS_KEY SECRET_KEY]
import java.util.concurrent.CompletableFuture;
import org.apache.rocketmq.acl.common.AclClientRPCHook;
import org.apache.rocketmq.acl.common.SessionCredentials;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.message.Message;

public class Hello {
    public static void main(String[] args) throws Exception {
        var signer = args.length > 1 ? new AclClientRPCHook(new SessionCredentials(args[1], args[2])) : null;

        var producer = new DefaultMQProducer("shop", signer);
        producer.setNamesrvAddr(args[0]);
        producer.start();
        try {
            producer.send(new Message("orders", "paid", "order-17", "tea".getBytes()), 30_000);
        } finally {
            producer.shutdown();
        }

        var received = new CompletableFuture<String>();
        var consumer = new DefaultMQPushConsumer("billing", signer);
        consumer.setNamesrvAddr(args[0]);
        consumer.subscribe("orders", "paid");
        consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
            received.complete(new String(messages.get(0).getBody()));
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        consumer.setAwaitTerminationMillisWhenShutdown(5_000);
        consumer.start();
        System.out.println(received.get());
        consumer.shutdown();
    }
}
