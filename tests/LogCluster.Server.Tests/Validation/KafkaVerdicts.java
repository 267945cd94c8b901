import java.io.StringReader;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Properties;
import kafka.server.KafkaConfig;
import org.apache.kafka.storage.internals.log.LogConfig;

/** Reads server.properties files that are separated by empty lines, and prints a line for each: "verdict", and why Kafka refuses it. */
public class KafkaVerdicts {
    public static void main(String[] args) throws Exception {
        for (String file : Files.readString(Path.of(args[0])).split("\n\n")) {
            Properties properties = new Properties();
            properties.load(new StringReader(file));
            String refusal = "";
            try {
                KafkaConfig config = KafkaConfig.fromProps(properties, false);
                LogConfig.validateBrokerLogConfigValues(config.extractLogConfigMap(), false);
            } catch (Exception e) {
                refusal = e.toString().replace('\n', ' ');
            }
            System.out.println("verdict " + refusal);
        }
    }
}
