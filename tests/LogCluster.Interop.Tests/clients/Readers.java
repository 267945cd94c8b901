import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;

/**
 * Reads two partitions with default settings, and prints GROUP VALUE for each record. Arguments: BOOTSTRAP TOPIC GROUP...
 * A group name ends in its mode: classic, consumer or assign.
 */
public class Readers {
    public static void main(String[] args) {
        for (var group : List.of(args).subList(2, args.length)) {
            new Thread(() -> read(args[0], args[1], group)).start();
        }
    }

    private static void read(String bootstrap, String topic, String group) {
        var protocol = group.endsWith("consumer") ? "consumer" : "classic";
        Map<String, Object> settings = Map.of("bootstrap.servers", bootstrap, "group.id", group, "group.protocol", protocol);
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            if (group.endsWith("assign")) {
                consumer.assign(List.of(new TopicPartition(topic, 0), new TopicPartition(topic, 1)));
            } else {
                consumer.subscribe(List.of(topic));
            }
            while (true) {
                consumer.poll(Duration.ofMillis(200)).forEach(record -> System.out.println(group + " " + record.value()));
            }
        }
    }
}
