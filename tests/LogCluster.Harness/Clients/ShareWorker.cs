using System.Diagnostics;
using System.Runtime.InteropServices;
using System.Runtime.Loader;
using System.Text;

namespace LogCluster.Harness.Clients;

/// <summary>
/// The share consumer of librdkafka on a thread of its own. Confluent.Kafka has no class for it yet. Disposing closes it.
/// </summary>
public sealed partial class ShareWorker : IAsyncDisposable
{
    private readonly Task _run;
    private volatile bool _isStopping;

    /// <summary>The main build of librdkafka needs libsasl2.so.3, which Debian lacks. The package has another one without it.</summary>
    static ShareWorker() =>
        AssemblyLoadContext.Default.ResolvingUnmanagedDll += (assembly, name) =>
            name is "librdkafka" ? NativeLibrary.Load("centos8-librdkafka", assembly, searchPath: null) : 0;

    /// <param name="onSent">Gets the records of each poll, and whether the brokers have confirmed their verdicts.</param>
    public ShareWorker(
        Dictionary<string, string> settings,
        string group,
        string topic,
        Func<QueuedRecord, Acknowledgement> work,
        Action<List<QueuedRecord>, bool> onSent
    )
    {
        var (conf, topics) = (ConfNew(), TopicPartitionListNew(1));
        foreach (
            var (name, value) in new Dictionary<string, string>(settings, StringComparer.Ordinal)
            {
                ["group.id"] = group,
                ["share.acknowledgement.mode"] = "explicit",
                ["log_level"] = "0",
            }
        )
            Check(ConfSet(conf, name, value, 0, 0), name);
        var consumer = ShareConsumerNew(conf, 0, 0);
        Check(consumer == 0 ? -1 : 0, "its settings");
        TopicPartitionListAdd(topics, topic, -1);
        Check(ShareSubscribe(consumer, topics), topic);
        TopicPartitionListDestroy(topics);
        _run = Task.Factory.StartNew(Run, CancellationToken.None, TaskCreationOptions.LongRunning, TaskScheduler.Default);

        void Run()
        {
            while (!_isStopping)
            {
                if (Poll(consumer, work) is [_, ..] records)
                    onSent(records, Commit(consumer));
            }

            ErrorDestroy(ShareConsumerClose(consumer));
            ErrorDestroy(ShareDestroy(consumer));
        }
    }

    public async ValueTask DisposeAsync()
    {
        _isStopping = true;
        await _run;
    }

    private static unsafe List<QueuedRecord> Poll(nint consumer, Func<QueuedRecord, Acknowledgement> work)
    {
        var (records, messages) = (new List<QueuedRecord>(), nint.Zero);
        ErrorDestroy(SharePoll(consumer, 200, ref messages));
        if (messages == 0)
            return records;
        for (nuint i = 0; i < MessagesCount(messages); i++)
        {
            var message = MessagesGet(messages, i);
            Check(message->Error, "a record");
            var key = new ReadOnlySpan<byte>((byte*)message->Key, (int)message->KeySize);
            var value = new ReadOnlySpan<byte>((byte*)message->Value, (int)message->ValueSize);
            records.Add(
                new(
                    message->Offset,
                    Encoding.UTF8.GetString(key),
                    Encoding.UTF8.GetString(value),
                    MessageDeliveryCount(message),
                    Stopwatch.GetTimestamp()
                )
            );
            Check(ShareAcknowledgeType(consumer, message, work(records[^1])), "a verdict");
        }

        MessagesDestroy(messages);
        return records;
    }

    private static unsafe bool Commit(nint consumer)
    {
        nint results = 0;
        ErrorDestroy(ShareCommitSync(consumer, 5_000, ref results));
        if (results == 0)
            return false;
        var list = *(ResultList*)results;
        var isConfirmed = Array.TrueForAll(new ReadOnlySpan<Result>((void*)list.Items, list.Count).ToArray(), result => result.Error == 0);
        TopicPartitionListDestroy(results);
        return isConfirmed;
    }

    private static void Check(int error, string subject)
    {
        if (error != 0)
            throw new InvalidOperationException($"librdkafka reports error {error} for {subject}.");
    }

    [LibraryImport("librdkafka", EntryPoint = "rd_kafka_conf_new")]
    private static partial nint ConfNew();

    [LibraryImport("librdkafka", EntryPoint = "rd_kafka_conf_set", StringMarshalling = StringMarshalling.Utf8)]
    private static partial int ConfSet(nint conf, string name, string value, nint error, nuint errorSize);

    [LibraryImport("librdkafka", EntryPoint = "rd_kafka_topic_partition_list_new")]
    private static partial nint TopicPartitionListNew(int size);

    [LibraryImport("librdkafka", EntryPoint = "rd_kafka_topic_partition_list_add", StringMarshalling = StringMarshalling.Utf8)]
    private static partial nint TopicPartitionListAdd(nint list, string topic, int partition);

    [LibraryImport("librdkafka", EntryPoint = "rd_kafka_topic_partition_list_destroy")]
    private static partial void TopicPartitionListDestroy(nint list);

    [LibraryImport("librdkafka", EntryPoint = "rd_kafka_share_consumer_new")]
    private static partial nint ShareConsumerNew(nint conf, nint error, nuint errorSize);

    [LibraryImport("librdkafka", EntryPoint = "rd_kafka_share_subscribe")]
    private static partial int ShareSubscribe(nint consumer, nint topics);

    [LibraryImport("librdkafka", EntryPoint = "rd_kafka_share_poll")]
    private static partial nint SharePoll(nint consumer, int timeoutMs, ref nint messages);

    [LibraryImport("librdkafka", EntryPoint = "rd_kafka_messages_count")]
    private static partial nuint MessagesCount(nint messages);

    [LibraryImport("librdkafka", EntryPoint = "rd_kafka_messages_get")]
    private static unsafe partial Message* MessagesGet(nint messages, nuint index);

    [LibraryImport("librdkafka", EntryPoint = "rd_kafka_messages_destroy")]
    private static partial void MessagesDestroy(nint messages);

    [LibraryImport("librdkafka", EntryPoint = "rd_kafka_message_delivery_count")]
    private static unsafe partial short MessageDeliveryCount(Message* message);

    [LibraryImport("librdkafka", EntryPoint = "rd_kafka_share_acknowledge_type")]
    private static unsafe partial int ShareAcknowledgeType(nint consumer, Message* message, Acknowledgement verdict);

    [LibraryImport("librdkafka", EntryPoint = "rd_kafka_share_commit_sync")]
    private static partial nint ShareCommitSync(nint consumer, int timeoutMs, ref nint partitions);

    [LibraryImport("librdkafka", EntryPoint = "rd_kafka_share_consumer_close")]
    private static partial nint ShareConsumerClose(nint consumer);

    [LibraryImport("librdkafka", EntryPoint = "rd_kafka_share_destroy")]
    private static partial nint ShareDestroy(nint consumer);

    [LibraryImport("librdkafka", EntryPoint = "rd_kafka_error_destroy")]
    private static partial void ErrorDestroy(nint error);

    [StructLayout(LayoutKind.Sequential)]
    private readonly record struct Message(
        int Error,
        nint Topic,
        int Partition,
        nint Value,
        nuint ValueSize,
        nint Key,
        nuint KeySize,
        long Offset
    );

    [StructLayout(LayoutKind.Sequential)]
    private readonly record struct ResultList(int Count, int Capacity, nint Items);

    [StructLayout(LayoutKind.Sequential)]
    private readonly record struct Result(
        nint Topic,
        int Partition,
        long Offset,
        nint Metadata,
        nuint MetadataSize,
        nint Opaque,
        int Error,
        nint Private
    );
}

/// <param name="SeenAt">A timestamp of <see cref="Stopwatch"/>.</param>
public sealed record QueuedRecord(long Offset, string Key, string Value, int Attempt, long SeenAt);

public enum Acknowledgement
{
    Accept = 1,
    Release,
    Reject,
}
