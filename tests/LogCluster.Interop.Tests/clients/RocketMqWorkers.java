// Runs a clustering and a broadcasting consumer of the topic jobs, and prints each delivery. Usage: java RocketMqWorkers.java NAME_SERVER
// The first delivery of the message "poison" to the group workers becomes a dead letter.
import java.util.concurrent.atomic.AtomicBoolean;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.remoting.protocol.heartbeat.MessageModel;

public class RocketMqWorkers {
    public static void main(String[] args) throws Exception {
        start(args[0], "workers", MessageModel.CLUSTERING);
        start(args[0], "caches", MessageModel.BROADCASTING);
    }

    static void start(String nameServer, String group, MessageModel model) throws Exception {
        var fails = new AtomicBoolean(model == MessageModel.CLUSTERING);
        var consumer = new DefaultMQPushConsumer(group);
        consumer.setNamesrvAddr(nameServer);
        consumer.setMessageModel(model);
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        consumer.setMaxReconsumeTimes(0);
        consumer.subscribe("jobs", "*");
        consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
            var body = new String(messages.get(0).getBody());
            System.out.println(group + " " + messages.get(0).getTopic() + " " + body + " " + messages.get(0).getReconsumeTimes());
            var isFailed = body.equals("poison") && fails.getAndSet(false);
            return isFailed ? ConsumeConcurrentlyStatus.RECONSUME_LATER : ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        consumer.start();
    }
}
