// What applications do with the Java client at its defaults. kafkajs-habits.cjs does the same.
//   produce BOOTSTRAP TOPIC   writes each line of the input: KEY VALUE HEADER=TEXT...
//   member BOOTSTRAP TOPIC    prints values as a member of the group TOPIC, and commits all offsets that it remembers after each poll;
//                             a value such as sleep5 takes so many milliseconds
//   worker BOOTSTRAP TOPIC    prints values as a member of the share group TOPIC, rejects "poison", releases "busy", and commits after each poll
import java.io.*;
import java.time.Duration;
import java.util.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.RebalanceInProgressException;
import org.apache.kafka.common.serialization.*;

public class Habits {
    public static void main(String[] args) throws Exception {
        var settings = new HashMap<String, Object>(Map.of("bootstrap.servers", args[1], "group.id", args[2]));
        switch (args[0]) {
            case "produce" -> produce(settings, args[2]);
            case "member" -> member(settings, args[2]);
            default -> worker(settings, args[2]);
        }
    }

    static void produce(Map<String, Object> settings, String topic) throws Exception {
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            var sent = new BufferedReader(new InputStreamReader(System.in)).lines().map(line -> {
                var words = line.split(" ");
                var record = new ProducerRecord<>(topic, words[0], words[1]);
                Arrays.stream(words).skip(2).map(word -> word.split("=")).forEach(pair -> record.headers().add(pair[0], pair[1].getBytes()));
                return producer.send(record);
            });
            for (var result : sent.toList())
                result.get();
        }
    }

    static void member(Map<String, Object> settings, String topic) throws Exception {
        var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
        var offsets = new HashMap<TopicPartition, OffsetAndMetadata>();
        consumer.subscribe(List.of(topic));
        while (true) {
            for (var record : consumer.poll(Duration.ofMillis(100))) {
                System.out.println(record.value());
                if (record.value().startsWith("sleep"))
                    Thread.sleep(Integer.parseInt(record.value().substring(5)));
                offsets.put(new TopicPartition(topic, record.partition()), new OffsetAndMetadata(record.offset() + 1));
            }
            try {
                consumer.commitSync(offsets);
                System.out.println("committed");
            } catch (RebalanceInProgressException e) {
                // The next poll ends the rebalance.
            }
        }
    }

    static void worker(Map<String, Object> settings, String topic) {
        settings.put("share.acknowledgement.mode", "explicit");
        var consumer = new KafkaShareConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
        consumer.subscribe(List.of(topic));
        while (true) {
            for (var job : consumer.poll(Duration.ofSeconds(1))) {
                System.out.println(job.value());
                consumer.acknowledge(job, switch (job.value()) {
                    case "poison" -> AcknowledgeType.REJECT;
                    case "busy" -> AcknowledgeType.RELEASE;
                    default -> AcknowledgeType.ACCEPT;
                });
            }
            consumer.commitSync();
        }
    }
}
