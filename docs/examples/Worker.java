// A worker on the queue "jobs". Start as many as you like:
//   java -cp 'kafka/libs/*' Worker.java bootstrap.servers=localhost:9092
import java.time.Duration;
import java.util.List;
import java.util.Properties;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.serialization.StringDeserializer;

public class Worker {
    public static void main(String[] args) {
        var settings = new Properties();
        settings.put("group.id", "workers");
        settings.put("share.acknowledgement.mode", "explicit");
        for (var arg : args)
            settings.put(arg.split("=", 2)[0], arg.split("=", 2)[1]);

        try (var consumer = new KafkaShareConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of("jobs"));
            while (true) {
                for (var job : consumer.poll(Duration.ofSeconds(1))) {
                    System.out.println(job.value() + ", attempt " + job.deliveryCount().orElseThrow());
                    consumer.acknowledge(job, switch (job.value()) {
                        case "poison" -> AcknowledgeType.REJECT; // a dead letter at once
                        case "busy" -> AcknowledgeType.RELEASE; // again after the backoff
                        default -> AcknowledgeType.ACCEPT;
                    });
                }
            }
        }
    }
}
