using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.Records;
using LogCluster.Simulation.Queues;
using LogCluster.Storage.Disk;

namespace LogCluster.Broker.Tests.Support;

/// <summary>One node in virtual time, with blocking calls, for tests of queues and exchanges. It uses partition 0 by default.</summary>
internal sealed class MessageBroker : IDisposable
{
    private TestConnection? _connection;

    public MessageBroker(params (string Key, string Value)[] config) => Broker = new(Meters, config);

    public NodeMeters Meters { get; } = new();

    public TestBroker Broker { get; }

    /// <summary>The user of the next connection, on a node with <see cref="AclRequests.WithLogins"/>.</summary>
    public string? User { get; set; }

    public long NowMs => Broker.Machine.Time.GetUtcNow().ToUnixTimeMilliseconds();

    public T Use<T>(Func<TestConnection, Task<T>> call)
    {
        T result = default!;
        Broker.Run(async () => result = await call(_connection ??= await ConnectAsync()));
        return result;
    }

    /// <summary>Makes some calls as another user.</summary>
    public void As(string user, Action calls)
    {
        var before = (User, _connection);
        (User, _connection) = (user, null);
        calls();
        Disconnect();
        (User, _connection) = before;
    }

    private async Task<TestConnection> ConnectAsync()
    {
        var connection = await Broker.ConnectAsync();
        if (User is not null)
            await connection.LogInAsync(User);
        return connection;
    }

    public TResponse Call<TRequest, TResponse>(IRequest<TRequest, TResponse> request, short version)
        where TRequest : class, IRequest<TRequest, TResponse>
        where TResponse : class, IMessage<TResponse> => Use(connection => connection.CallAsync(request, version));

    public Uuid Create(string topic, params (string Key, string? Value)[] configs) =>
        Use(connection => connection.CreateTopicAsync(topic, 1, configs));

    public IncrementalAlterConfigsResponse.AlterConfigsResourceResponse TryConfigure(sbyte type, string name, string key, string value) =>
        Call(
            new IncrementalAlterConfigsRequest
            {
                Resources =
                [
                    new()
                    {
                        ResourceType = type,
                        ResourceName = name,
                        Configs = [new() { Name = key, Value = value }],
                    },
                ],
            },
            version: 1
        ).Responses[0];

    public void Configure(sbyte type, string name, params (string Key, string Value)[] settings) =>
        Assert.All(settings, setting => Assert.Equal(ErrorCode.None, TryConfigure(type, name, setting.Key, setting.Value).ErrorCode));

    public ProduceResponse.PartitionProduceResponse TryProduce(string topic, params IEnumerable<TextRecord> records)
    {
        using var batch = new RecordBatchBuilder();
        return Use(connection => connection.ProduceAsync(topic, TextRecord.Write(batch, NowMs, records)));
    }

    public void Produce(string topic, params IEnumerable<TextRecord> records) =>
        Assert.Equal(ErrorCode.None, TryProduce(topic, records).ErrorCode);

    /// <summary>Writes one batch, and returns its size.</summary>
    public int ProduceCompressed(string topic, CompressionCodec codec, IEnumerable<TextRecord> records)
    {
        using var batch = new RecordBatchBuilder { Codec = codec };
        var bytes = TextRecord.Write(batch, NowMs, records);
        Assert.Equal(ErrorCode.None, Use(connection => connection.ProduceAsync(topic, bytes)).ErrorCode);
        return bytes.Length;
    }

    /// <summary>Counts what the node does in this time: its timers and continuations, and its reads of the disk.</summary>
    public (long Events, int Reads) CostOfWaiting(double seconds)
    {
        var (events, reads) = (Broker.World.EventCount, Broker.Machine.Disk.ReadCount);
        Wait(seconds);
        return (Broker.World.EventCount - events, Broker.Machine.Disk.ReadCount - reads);
    }

    /// <summary>Writes one record in a transaction, and returns the action that ends it.</summary>
    public Action<bool> Begin(string topic, string value)
    {
        var producer = Use(connection => connection.InitAsync(value));
        Assert.Equal(ErrorCode.None, Call(TransactionRequests.Produce(12, producer, topic, default, value), version: 12).Only().ErrorCode);
        return isCommit =>
            Assert.Equal(ErrorCode.None, Call(TransactionRequests.End(producer, isCommit), TransactionRequests.EndVersion).ErrorCode);
    }

    public long OffsetOf(string topic, long timestamp) =>
        Call(
            new ListOffsetsRequest { ReplicaId = -1, Topics = [new() { Name = topic, Partitions = [new() { Timestamp = timestamp }] }] },
            version: 7
        )
            .Topics[0]
            .Partitions[0]
            .Offset;

    public ErrorCode Trim(string topic, long offset) =>
        Call(
            new DeleteRecordsRequest { TimeoutMs = 5_000, Topics = [new() { Name = topic, Partitions = [new() { Offset = offset }] }] },
            version: 2
        )
            .Topics[0]
            .Partitions[0]
            .ErrorCode;

    public List<TextRecord> Read(string topic, int partition = 0)
    {
        var records = new List<TextRecord>();
        while (true)
        {
            var fetched = Call(Requests.Fetch(12, topic, default, records is [.., var last] ? last.Offset + 1 : 0, partition), version: 12)
                .Only();
            Assert.Equal(ErrorCode.None, fetched.ErrorCode);
            if (TextRecord.Read(fetched.Records.Memory.Span) is not [_, ..] more)
                return records;
            records.AddRange(more);
        }
    }

    public void Wait(double seconds) => Broker.World.RunFor(TimeSpan.FromSeconds(seconds));

    public void Disconnect()
    {
        Broker.Run(() =>
        {
            _connection?.Dispose();
            return Task.CompletedTask;
        });
        _connection = null;
    }

    public void Restart(bool isClean = false, Action? whileDown = null)
    {
        if (isClean)
            Broker.Stop();
        else
            Broker.Kill();
        Disconnect();
        whileDown?.Invoke();
        Broker.Start();
        Wait(1);
    }

    /// <summary>Returns an action for a node that is down. It removes the records that the topic gets from now on.</summary>
    public Action MarkTail(string topic)
    {
        var segment = $"/data/{topic}-0/{0:D20}.log";
        var lengthBytes = Broker.Machine.Disk.Stat(segment).LengthBytes;
        return () =>
        {
            using var file = Broker.Machine.Disk.Open(segment, DiskOpen.Existing);
            file.SetLength(lengthBytes);
        };
    }

    public void Dispose()
    {
        Broker.Dispose();
        Meters.Dispose();
    }
}
