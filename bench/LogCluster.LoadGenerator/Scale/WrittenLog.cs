using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.Records;

namespace LogCluster.LoadGenerator.Scale;

/// <summary>One partition whose segments are written while the node is down. It is searched a fixed number of times.</summary>
internal abstract class WrittenLog : Multitude
{
    protected const string Topic = "written";
    protected const int Searches = 2_000;

    protected static readonly long FirstMs = DateTimeOffset.UtcNow.AddHours(-1).ToUnixTimeMilliseconds();

    public override Task CreateAsync() => CreateTopicsAsync([Topic], 1);

    public override async Task DeleteAsync()
    {
        var request = new DeleteRecordsRequest
        {
            TimeoutMs = 60_000,
            Topics = [new() { Name = Topic, Partitions = [new() { Offset = -1 }] }],
        };
        await CallAsync(request, 2, response => Check([response.Topics[0].Partitions[0].ErrorCode]));
        await UntilAsync(() =>
            !Directory
                .EnumerateFiles(Path.Combine(DataDirectory, $"{Topic}-0"), "*.log*")
                .Any(path => new FileInfo(path) is { Exists: true, Length: > 0 })
        );
    }

    /// <summary>Writes a segment with one batch for each offset.</summary>
    protected static void WriteSegment(string dataDirectory, long baseOffset, int count, Action<RecordBatchBuilder, long> fill)
    {
        using var file = File.Create(Path.Combine(dataDirectory, $"{Topic}-0", $"{baseOffset:D20}.log"));
        for (var offset = baseOffset; offset < baseOffset + count; offset++)
        {
            using var batch = new RecordBatchBuilder { BaseOffset = offset, LeaderEpoch = new LeaderEpoch(0) };
            fill(batch, offset);
            file.Write(batch.Build().Span);
        }
    }

    protected static void AppendRecord(RecordBatchBuilder batch, long offset) =>
        batch.Append(FirstMs + offset, NullableBytes.Null, "value"u8);
}

/// <summary>Segments of one record, with four files each.</summary>
internal sealed class ManySegments(int count) : WrittenLog
{
    public override void WriteFiles(string dataDirectory)
    {
        for (var offset = 0; offset < count; offset++)
            WriteSegment(dataDirectory, offset, 1, AppendRecord);
    }

    /// <summary>Each search passes half of the segments on average, so there are fewer.</summary>
    public override async Task SearchAsync()
    {
        for (var i = 0; i < Searches / 20; i++)
            await FindTimeAsync(Topic, 1, FirstMs + ((long)i * count * 20 / Searches));
    }
}

/// <summary>Aborted transactions of one record.</summary>
internal sealed class ManyAborts(int count) : WrittenLog
{
    private const long ProducerId = 7;

    public override void WriteFiles(string dataDirectory) => WriteSegment(dataDirectory, 0, 2 * count, (batch, offset) =>
        {
            if (offset % 2 == 1)
            {
                new EndTransactionMarker(IsCommit: false, 0).AppendTo(batch, ProducerId, 0, FirstMs + offset);
                return;
            }

            (batch.ProducerId, batch.ProducerEpoch, batch.BaseSequence, batch.IsTransactional) = (ProducerId, 0, (int)(offset / 2), true);
            AppendRecord(batch, offset);
        });

    public override async Task SearchAsync()
    {
        for (var i = 0L; i < Searches; i++)
        {
            var wanted = new FetchRequest.FetchPartition { FetchOffset = i * 2 * count / Searches, PartitionMaxBytes = 1_000 };
            var request = new FetchRequest
            {
                IsolationLevel = 1,
                MaxBytes = 1_000,
                Topics = [new() { Topic = Topic, Partitions = [wanted] }],
            };
            await CallAsync(request, 11, response => Check([response.Responses[0].Partitions[0].ErrorCode]));
        }
    }
}

/// <summary>Idempotent producers with one batch each.</summary>
internal sealed class ManyProducers(int count) : WrittenLog
{
    public override void WriteFiles(string dataDirectory) => WriteSegment(dataDirectory, 0, count, (batch, offset) =>
        {
            (batch.ProducerId, batch.ProducerEpoch, batch.BaseSequence) = (offset, 0, 0);
            AppendRecord(batch, offset);
        });

    public override Task SearchAsync() =>
        CallAsync(new DescribeProducersRequest { Topics = [new() { Name = Topic, PartitionIndexes = [0] }] }, 0, response =>
            Check([response.Topics[0].Partitions[0].ErrorCode])
        );
}
