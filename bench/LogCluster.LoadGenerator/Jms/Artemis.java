import java.io.File;
import org.apache.activemq.artemis.core.config.impl.ConfigurationImpl;
import org.apache.activemq.artemis.core.server.*;

/** Runs one Artemis broker with an AMQP listener on loopback, and without authentication. Arguments: data directory, port. */
public class Artemis {
    /** The installer of Artemis calibrates this time. Its built-in value of 3.3 ms would delay every flush on a fast disk. */
    static final int JOURNAL_BUFFER_TIMEOUT_NS = 100_000;

    public static void main(String[] args) throws Exception {
        var configuration = new ConfigurationImpl();
        configuration.setBrokerInstance(new File(args[0]));
        configuration
            .setSecurityEnabled(false)
            .setJMXManagementEnabled(false)
            .setMaxDiskUsage(-1)
            .setJournalType(JournalType.NIO)
            .setJournalBufferTimeout_NIO(JOURNAL_BUFFER_TIMEOUT_NS)
            .addAcceptorConfiguration("amqp", "tcp://127.0.0.1:" + args[1] + "?protocols=AMQP");
        var server = ActiveMQServers.newActiveMQServer(configuration);
        server.start();
        if (!server.isActive()) System.exit(1);
        System.out.println("Artemis is ready");
        Thread.currentThread().join();
    }
}
