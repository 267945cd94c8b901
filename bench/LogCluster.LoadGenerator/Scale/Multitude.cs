using LogCluster.Core;
using LogCluster.Networking;
using LogCluster.Networking.Tcp;
using LogCluster.Protocol;

namespace LogCluster.LoadGenerator.Scale;

/// <summary>Many things of one kind on a node. Each step throws if the node returns an error.</summary>
internal abstract class Multitude
{
    private static readonly TimeSpan Timeout = TimeSpan.FromMinutes(10);

    private BrokerClient? _client;

    protected string DataDirectory { get; private set; } = "";

    /// <summary>Runs a step with a new connection.</summary>
    public async Task UseAsync(LogClusterBroker broker, Func<Task> step)
    {
        var network = new TcpNetwork(new TcpNetworkOptions());
        using var client = await BrokerClient.ConnectAsync(
            network,
            new PeerAddress("127.0.0.1", broker.Port),
            "bench",
            TimeProvider.System,
            Timeout
        );
        (_client, DataDirectory) = (client, broker.DataDirectory);
        await step();
    }

    public abstract Task CreateAsync();

    /// <summary>Adds, while the node is down, what would take too long through requests.</summary>
    public virtual void WriteFiles(string dataDirectory) { }

    /// <summary>Completes when a node that acknowledges records also serves these things.</summary>
    public virtual Task LoadedAsync() => Task.CompletedTask;

    public abstract Task SearchAsync();

    /// <summary>Completes when their files are gone, too.</summary>
    public abstract Task DeleteAsync();

    /// <summary>Returns what <paramref name="read"/> takes from the response.</summary>
    protected async Task<TResult> CallAsync<TRequest, TResponse, TResult>(
        IRequest<TRequest, TResponse> request,
        short version,
        Func<TResponse, TResult> read
    )
        where TRequest : IRequest<TRequest, TResponse>
        where TResponse : IMessage<TResponse>
    {
        using var response = await _client!.SendAsync(request, version, Timeout);
        return read(response.Body);
    }

    protected async Task CreateTopicsAsync(IEnumerable<string> names, int partitions)
    {
        var topics = names.Select(name => new CreateTopicsRequest.CreatableTopic
        {
            Name = name,
            NumPartitions = partitions,
            ReplicationFactor = 1,
        });
        await CallAsync(new CreateTopicsRequest { Topics = [.. topics] }, 5, response =>
            Check(response.Topics.Select(topic => topic.ErrorCode))
        );
    }

    /// <summary>Looks for a time in the first partitions of a topic.</summary>
    protected Task FindTimeAsync(string topic, int partitions, long timestampMs)
    {
        var wanted = Enumerable
            .Range(0, partitions)
            .Select(index => new ListOffsetsRequest.ListOffsetsPartition { PartitionIndex = index, Timestamp = timestampMs });
        var request = new ListOffsetsRequest { ReplicaId = -1, Topics = [new() { Name = topic, Partitions = [.. wanted] }] };
        return CallAsync(request, 5, response => Check(response.Topics[0].Partitions.Select(partition => partition.ErrorCode)));
    }

    /// <summary>Returns the number of results.</summary>
    protected static int Check(IEnumerable<ErrorCode> errors) =>
        errors.Count(error => error == ErrorCode.None ? true : throw new InvalidOperationException($"the broker returned {error}"));

    protected static async Task UntilAsync(Func<bool> isDone)
    {
        while (!isDone())
            await Task.Delay(200);
    }
}

/// <summary>Partitions with one record each.</summary>
internal sealed class ManyLogs(int topics, int partitions) : Multitude
{
    private const int PartitionsPerRequest = 10_000;

    private IEnumerable<string> Names => Enumerable.Range(0, topics).Select(number => $"many-{number}");

    public override async Task CreateAsync()
    {
        foreach (var names in Names.Chunk(PartitionsPerRequest / partitions))
            await CreateTopicsAsync(names, partitions);
        foreach (var name in Names)
        {
            await CallAsync(ManyPartitions.RecordForEach(name, partitions), 7, response =>
                Check(response.Responses[0].PartitionResponses.Select(partition => partition.ErrorCode))
            );
        }
    }

    public override async Task SearchAsync()
    {
        foreach (var name in Names)
            await FindTimeAsync(name, partitions, timestampMs: 1);
    }

    public override async Task DeleteAsync()
    {
        await CallAsync(new DeleteTopicsRequest { TopicNames = [.. Names] }, 5, response =>
            Check(response.Responses.Select(topic => topic.ErrorCode))
        );
        await UntilAsync(() => !Directory.EnumerateDirectories(DataDirectory, "many-*").Any());
    }
}

/// <summary>Groups with one committed offset each.</summary>
internal sealed class ManyGroups(int count) : Multitude
{
    private const int CommitsAtOnce = 200;

    private IEnumerable<string> Names => Enumerable.Range(0, count).Select(number => $"group-{number}");

    public override async Task CreateAsync()
    {
        await CreateTopicsAsync(["t"], 1);
        await CallAsync(new FindCoordinatorRequest { CoordinatorKeys = ["g"] }, 6, response => response.Coordinators.Count);
        await ListedAsync(0);
        foreach (var names in Names.Chunk(CommitsAtOnce))
            await Task.WhenAll(names.Select(CommitAsync));
    }

    private Task<int> CommitAsync(string group) =>
        CallAsync(
            new OffsetCommitRequest { GroupId = group, Topics = [new() { Name = "t", Partitions = [new() { CommittedOffset = 1 }] }] },
            9,
            response => Check([response.Topics[0].Partitions[0].ErrorCode])
        );

    public override Task LoadedAsync() => ListedAsync(count);

    public override Task SearchAsync() =>
        CallAsync(
            new OffsetFetchRequest
            {
                Groups = [.. Names.Select(name => new OffsetFetchRequest.OffsetFetchRequestGroup { GroupId = name, Topics = null })],
            },
            9,
            response => Check(response.Groups.Select(group => group.ErrorCode))
        );

    public override Task DeleteAsync() =>
        CallAsync(new DeleteGroupsRequest { GroupsNames = [.. Names] }, 2, response =>
            Check(response.Results.Select(group => group.ErrorCode))
        );

    private async Task ListedAsync(int groups)
    {
        while (
            !await CallAsync(new ListGroupsRequest(), 5, response =>
                response.ErrorCode == ErrorCode.None && response.Groups.Count == groups
            )
        )
            await Task.Delay(500);
    }
}
