import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** Writes a record, and reads it in a consumer group. Usage, with kafka-clients in LIBS: java -cp LIBS Hello.java [HOST:PORT] */
public class Hello {
    public static void main(String[] args) throws Exception {
        var bootstrap = args.length > 0 ? args[0] : "localhost:9092";
        try (var producer = new KafkaProducer<>(Map.of("bootstrap.servers", bootstrap), new StringSerializer(), new StringSerializer())) {
            producer.send(new ProducerRecord<>("hello-java", "Hello from Java")).get();
        }

        Map<String, Object> config = Map.of("bootstrap.servers", bootstrap, "group.id", "hello-java", "auto.offset.reset", "earliest");
        try (var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of("hello-java"));
            ConsumerRecords<String, String> records;
            do {
                records = consumer.poll(Duration.ofSeconds(1));
            } while (records.isEmpty());
            records.forEach(record -> System.out.println(record.value()));
        }
    }
}
