using Confluent.Kafka;

namespace LogCluster.Interop.Mixed;

/// <summary>The mixed cluster tests tolerate a duplicate that Kafka causes. They must not tolerate one that LogCluster causes.</summary>
public sealed class DuplicateCheckerTests
{
    private const int Record = 7;
    private const string KafkaThread = "127.0.0.1:9092/1";
    private const string LogClusterThread = "127.0.0.1:9093/11";

    private readonly DuplicateChecker _checker = new(id => id == "1" ? NodeProgram.Kafka : NodeProgram.LogCluster);

    public DuplicateCheckerTests() => _checker.OnSent(Record);

    [Theory]
    [InlineData("ERRSEQ", KafkaThread, true)]
    [InlineData("ERRSEQ", "sasl_ssl://" + KafkaThread, true)]
    [InlineData("ERRSEQ", LogClusterThread, false)]
    [InlineData("ERRSEQ", "main", false)]
    [InlineData("UNKPID", KafkaThread, false)]
    [InlineData("GETPID", KafkaThread, false)]
    public void Only_a_sequence_error_from_Kafka_explains_a_duplicate(string facility, string thread, bool isExplained)
    {
        Log(facility, thread);
        Assert.Equal(isExplained, _checker.IsCausedByKafka(Record, [0, 1]));
    }

    [Fact]
    public void Two_copies_with_the_same_producer_epoch_are_a_deduplication_failure()
    {
        Log("ERRSEQ", KafkaThread);
        Assert.False(_checker.IsCausedByKafka(Record, [0, 0]));
        Assert.False(_checker.IsCausedByKafka(Record, [0, 1, 1]));
    }

    [Theory]
    [InlineData("ERRSEQ")]
    [InlineData("UNKPID")]
    public void An_error_from_Kafka_does_not_mask_an_error_from_LogCluster(string facility)
    {
        Log("ERRSEQ", KafkaThread);
        Log(facility, LogClusterThread);
        Assert.False(_checker.IsCausedByKafka(Record, [0, 1]));
    }

    [Fact]
    public void An_error_explains_no_record_that_was_acknowledged_earlier_or_sent_later()
    {
        _checker.OnAcknowledged(Record);
        Log("ERRSEQ", KafkaThread);
        _checker.OnSent(Record + 1);
        Assert.False(_checker.IsCausedByKafka(Record, [0, 1]));
        Assert.False(_checker.IsCausedByKafka(Record + 1, [0, 1]));
    }

    private void Log(string facility, string thread) =>
        _checker.OnLog(new LogMessage("rdkafka#producer-1", SyslogLevel.Debug, facility, $"[thrd:{thread}]: ProduceRequest failed"));
}
