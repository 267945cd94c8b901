import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CountDownLatch;
import org.apache.kafka.clients.consumer.CommitFailedException;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.serialization.StringDeserializer;

/**
 * A member of a consumer group (KIP-848) that commits after each poll, until SIGTERM. It prints the same lines as kafkajs-member.cjs.
 * Arguments: BOOTSTRAP TOPIC GROUP.
 *
 * <p>It does not use automatic commits, because the client can send those out of order. See "Known client bugs" in differences.md.
 */
public class Member {
    private static volatile boolean stopping;

    public static void main(String[] args) {
        var closed = new CountDownLatch(1);
        Runtime.getRuntime().addShutdownHook(new Thread(() -> stop(closed)));
        Map<String, Object> settings = Map.of(
            "bootstrap.servers", args[0],
            "group.id", args[2],
            "group.protocol", "consumer",
            "auto.offset.reset", "earliest",
            "enable.auto.commit", false);
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of(args[1]));
            while (!stopping) {
                process(consumer, consumer.poll(Duration.ofMillis(200)));
            }
        } finally {
            closed.countDown();
        }
    }

    private static void process(KafkaConsumer<String, String> consumer, ConsumerRecords<String, String> records) {
        records.forEach(record -> print("R " + record.partition() + " " + record.offset() + " " + record.value()));
        try {
            consumer.commitSync(records.nextOffsets());
            records.nextOffsets().forEach((partition, next) -> print("C " + partition.partition() + " " + next.offset()));
        } catch (CommitFailedException e) {
            // The member epoch is stale. A later commit covers these records, or the next owner of the partition reads them again.
            System.err.println(e);
        }
    }

    private static void print(String event) {
        System.out.println(System.currentTimeMillis() + " " + event);
    }

    private static void stop(CountDownLatch closed) {
        stopping = true;
        try {
            closed.await();
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
    }
}
