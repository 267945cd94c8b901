import java.util.Map;
import java.util.Properties;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.Producer;
import org.apache.kafka.common.serialization.ByteArraySerializer;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.errors.StreamsUncaughtExceptionHandler.StreamThreadExceptionResponse;
import org.apache.kafka.streams.processor.internals.DefaultKafkaClientSupplier;

/**
 * Counts the values of topic "words" exactly once, and writes every count to "counts". The arguments are settings, as KEY=VALUE. It keeps
 * printing its state and the numbers of its active tasks, of its standby tasks, and of the partitions whose endpoint it knows.
 * The setting stall.ms delays its first commit, as an overloaded machine does.
 */
public class WordCount {
    public static void main(String[] args) throws InterruptedException {
        var settings = new Properties();
        settings.put("application.id", "word-count");
        settings.put("processing.guarantee", "exactly_once_v2");
        settings.put("statestore.cache.max.bytes", "0");
        settings.put("default.key.serde", Serdes.StringSerde.class);
        settings.put("default.value.serde", Serdes.StringSerde.class);
        for (var arg : args) {
            var pair = arg.split("=", 2);
            settings.put(pair[0], pair[1]);
        }

        var builder = new StreamsBuilder();
        builder.<String, String>stream("words")
            .groupBy((key, word) -> checked(word))
            .count()
            .toStream()
            .mapValues(count -> count.toString())
            .to("counts");
        var streams = new KafkaStreams(builder.build(), settings, stalling(Long.parseLong(settings.getProperty("stall.ms", "0"))));
        streams.setUncaughtExceptionHandler(failure -> {
            failure.printStackTrace();
            return StreamThreadExceptionResponse.SHUTDOWN_APPLICATION;
        });
        streams.start();
        while (true) {
            System.out.println(describe(streams));
            Thread.sleep(200);
        }
    }

    private static DefaultKafkaClientSupplier stalling(long stallMs) {
        var remainingMs = new AtomicLong(stallMs);
        return new DefaultKafkaClientSupplier() {
            @Override
            public Producer<byte[], byte[]> getProducer(Map<String, Object> config) {
                return new KafkaProducer<>(config, new ByteArraySerializer(), new ByteArraySerializer()) {
                    @Override
                    public void commitTransaction() {
                        try {
                            Thread.sleep(remainingMs.getAndSet(0));
                        } catch (InterruptedException e) {
                            throw new IllegalStateException(e);
                        }
                        super.commitTransaction();
                    }
                };
            }
        };
    }

    private static String checked(String word) {
        if (word.equals("poison"))
            throw new IllegalArgumentException(word);
        return word;
    }

    private static String describe(KafkaStreams streams) {
        try {
            var threads = streams.metadataForLocalThreads();
            return streams.state()
                + " active=" + threads.stream().mapToInt(thread -> thread.activeTasks().size()).sum()
                + " standby=" + threads.stream().mapToInt(thread -> thread.standbyTasks().size()).sum()
                + " located=" + streams.metadataForAllStreamsClients().stream().mapToInt(host -> host.topicPartitions().size()).sum();
        } catch (IllegalStateException notRunning) {
            return streams.state().toString();
        }
    }
}
