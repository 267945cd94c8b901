using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.Core.Waiting;
using LogCluster.KafkaApi.Requests;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Networking;
using LogCluster.Node.Authorization;
using LogCluster.Node.Runtime;
using LogCluster.Protocol;

namespace LogCluster.KafkaApi.Gateway;

/// <summary>
/// Splits, forwards and gathers one request, using a single metadata image. A part without a known leader is served locally, where the
/// handler authorizes it and selects the error. The call owns the response frames until it is disposed.
/// </summary>
internal sealed class SplitCall<TRequest, TResponse>(
    GatewayClient gateway,
    ApiHandler<TRequest, TResponse> handler,
    TRequest request,
    RequestContext context
) : IDisposable
    where TRequest : class, IRequest<TRequest, TResponse>
    where TResponse : class, IMessage<TResponse>
{
    /// <summary>Limits one fetch to 1/N of its user's free memory, which leaves memory for concurrent fetches.</summary>
    private const int RoomParts = 8;

    private const int ShortageCheckMs = 100;

    /// <summary>How long one call may exceed the memory budget before the next call gets its turn.</summary>
    private const int OverdraftMsMax = 5_000;

    private readonly List<Task<BrokerResponse<TResponse>?>> _responses = [];

    /// <summary>Signals the disposal of the call; null unless something waits for it.</summary>
    private OffsetMonitor? _end;

    public GatewayClient Gateway => gateway;

    public GatewayNode Node => gateway.Node;

    public TRequest Request => request;

    public RequestContext Context => context;

    public MetadataImage Image { get; } = gateway.Node.Metadata.Current;

    /// <summary>The client whose quotas are charged for the whole request.</summary>
    public Client Payer => context.Client with { IsPaid = false };

    /// <summary>The user's memory budget for upstream responses.</summary>
    public MemoryBudget Budget => Node.Runtime.Budgets.GatewayParts.ShareOf(Context.Caller.Principal);

    /// <summary>Lowers the client's byte limit to what its quota and the free memory allow.</summary>
    public int LimitBytes(int wantedBytes)
    {
        var roomBytes = Math.Min(gateway.Allowance.BytesMax, Math.Min(Budget.FreeBytes, Context.Connection.ResponseRoomBytes) / RoomParts);
        return Math.Clamp(wantedBytes, 0, Math.Min((int)roomBytes, Node.Quotas.FetchBytesMax(Payer)));
    }

    /// <summary>Lists the unfenced brokers, or this node if there is none.</summary>
    public List<NodeId> UnfencedBrokers() =>
        [.. Image.Brokers.Values.Where(broker => !broker.IsFenced).Select(broker => broker.Id).DefaultIfEmpty(Node.Self)];

    public TopicImage? FindTopic(string name, Uuid id) => id.IsZero ? Image.FindTopic(name) : Image.FindTopic(id);

    public NodeId LeaderOf(TopicImage? topic, int index) =>
        topic is not null && topic.Partitions.TryGetValue(index, out var placed) && Image.LeaderForClients(placed) != NodeId.None
            ? placed.Leader
            : Node.Self;

    public NodeId CoordinatorOf(SystemTopic kind, string? key) =>
        key is not null && Image.FindTopic(kind.Name) is { } topic
            ? LeaderOf(topic, KeyPartitioner.PartitionOf(key, topic.Partitions.Count))
            : Node.Self;

    /// <summary>Creates the part for a broker, with a shallow copy of the request that the caller may modify.</summary>
    public Part<TRequest, TResponse> PartFor(NodeId broker) =>
        new(broker == Node.Self ? null : gateway.Links.To(broker), request.ShallowCopy());

    /// <summary>Creates one part per broker that has entries. A request without entries is served locally.</summary>
    public List<Part<TRequest, TResponse>> Split<TEntry>(
        IEnumerable<(NodeId Broker, TEntry Entry)> entries,
        Action<TRequest, List<TEntry>> set
    )
    {
        var parts = new List<Part<TRequest, TResponse>>();
        foreach (var ofBroker in entries.GroupBy(one => one.Broker, one => one.Entry))
        {
            parts.Add(PartFor(ofBroker.Key));
            set(parts[^1].Request, [.. ofBroker]);
        }

        return parts.Count > 0 ? parts : [PartFor(Node.Self)];
    }

    /// <summary>Groups the partitions of a topic by leader, and creates one entry per leader.</summary>
    public IEnumerable<(NodeId Broker, TEntry Entry)> ByLeader<TPartition, TEntry>(
        TopicImage? topic,
        List<TPartition> partitions,
        Func<TPartition, int> indexOf,
        Func<List<TPartition>, TEntry> entryOf
    ) => partitions.GroupBy(one => LeaderOf(topic, indexOf(one))).Select(led => (led.Key, entryOf([.. led])));

    public Task<TResponse?> ServeHereAsync(TRequest part) => handler.ServeAsync(part, context).AsTask();

    /// <summary>
    /// Forwards a part. The outer task completes when it is sent; the inner task returns the response, or null if the connection fails.
    /// </summary>
    public Task<Task<BrokerResponse<TResponse>?>> ForwardAsync(Part<TRequest, TResponse> part)
    {
        // The gateway never retries: a second copy could duplicate or reorder records.
        Invariant.Check(part is { Link: not null, IsForwarded: false });
        part.IsForwarded = true;
        var version = Math.Max(context.Version, part.VersionMin);
        var sending = part.Link.SendAsync(part.Request, version, context.ClientId, request is not ProduceRequest { Acks: 0 });
        _responses.Add(ResponseAsync());
        return sending;

        async Task<BrokerResponse<TResponse>?> ResponseAsync() => await await sending;
    }

    /// <summary>
    /// Prevents a deadlock between calls that each hold one response and wait for memory for another. One such call per user at a time may
    /// exceed the budget. Call it after all parts have been forwarded.
    /// </summary>
    public void EnsureProgress(List<Part<TRequest, TResponse>> parts)
    {
        if (_responses.Count < 2 || request is ProduceRequest)
            return;
        var (budget, turns, isWatching) = (Budget, Node.OverdraftTurnOf(context.Caller.Principal), false);
        _end = new(Node.Time);
        _responses.ForEach(response => WatchAfterAsync(response).OnFailure(Node.Report));

        async Task WatchAfterAsync(Task response)
        {
            await response;
            if (Interlocked.Exchange(ref isWatching, true))
                return;
            do
            {
                if (budget.IsExhausted)
                    await OverdrawInTurnAsync();
            } while (await _end.WaitForAsync(1, TimeSpan.FromMilliseconds(ShortageCheckMs)) == WaitOutcome.TimedOut);
        }

        async Task OverdrawInTurnAsync()
        {
            using var turn = await turns.AcquireAsync();
            if (_end.IsClosed)
                return;
            parts.ForEach(part => part.Link?.Overdraw(true));
            await _end.WaitForAsync(1, TimeSpan.FromMilliseconds(OverdraftMsMax));
            parts.ForEach(part => part.Link?.Overdraw(false));
        }
    }

    /// <summary>Runs the parts concurrently and stores their responses. The next request may start once all parts are sent.</summary>
    public async Task SendAsync(List<Part<TRequest, TResponse>> parts)
    {
        var ordered = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        context.Ordered = ordered.Task;
        var (own, others) = (parts.Find(part => part.Link is null), parts.FindAll(part => part.Link is not null));
        Invariant.Check(parts.Count - others.Count <= 1);
        List<Task<BrokerResponse<TResponse>?>> responses;
        Task<TResponse?>? here = null;
        try
        {
            // The other parts go first, because the handler gives back the frame into which they point.
            var sending = others.ConvertAll(ForwardAsync);
            EnsureProgress(parts);
            responses = await sending.InOrderAsync();
            if (own is null)
                context.ReleaseRequest();
            else
                here = ServeHereAsync(own.Request);
            if (context.Ordered != ordered.Task)
                await context.Ordered;
        }
        finally
        {
            ordered.SetResult();
        }

        own?.Response = await here!;
        foreach (var (part, response) in others.Zip(responses))
            part.Response = (await response)?.Body;
    }

    /// <summary>Sends the parts, and returns their responses.</summary>
    /// <param name="lost">Builds the error response for a part whose broker did not respond.</param>
    public async Task<List<TResponse>> GatherAsync(List<Part<TRequest, TResponse>> parts, Func<TRequest, TResponse> lost)
    {
        await SendAsync(parts);
        return parts.ConvertAll(part => part.Response ?? lost(part.Request));
    }

    /// <summary>Waits for memory for the merged response. Until then, upstream responses stay charged to their own budget.</summary>
    public ValueTask WaitForMemoryAsync() => _responses.Count > 0 ? context.Connection.WaitForResponseMemoryAsync() : default;

    public void Dispose()
    {
        _end?.Close();
        foreach (var response in _responses)
            DropAsync(response).OnFailure(Node.Report);

        static async Task DropAsync(Task<BrokerResponse<TResponse>?> response) => (await response)?.Dispose();
    }
}

/// <summary>The portion of a request that one broker serves.</summary>
/// <param name="link">The upstream connection; null for the local node.</param>
internal sealed class Part<TRequest, TResponse>(UpstreamConnection? link, TRequest request)
    where TResponse : class
{
    public UpstreamConnection? Link => link;

    public TRequest Request => request;

    /// <summary>The lowest API version in which the part is forwarded, even if the client uses an older one.</summary>
    public short VersionMin { get; set; }

    public bool IsForwarded { get; set; }

    /// <summary>The broker's response; null while it is pending or if the request failed.</summary>
    public TResponse? Response { get; set; }
}

/// <summary>Merges responses by appending their entries to the first response.</summary>
internal static class JoinedResponses
{
    public static TResponse Join<TResponse, TEntry>(this List<TResponse> responses, Func<TResponse, List<TEntry>> entriesOf)
    {
        foreach (var other in responses.Skip(1))
            entriesOf(responses[0]).AddRange(entriesOf(other));
        return responses[0];
    }

    /// <summary>Merges responses into one entry per topic, because some clients ignore repeated topics.</summary>
    public static TResponse Join<TResponse, TTopic, TKey, TPartition>(
        this List<TResponse> responses,
        Func<TResponse, List<TTopic>> topicsOf,
        Func<TTopic, TKey> keyOf,
        Func<TTopic, List<TPartition>> partitionsOf
    )
    {
        if (responses is [var only])
            return only;
        var topics = responses.SelectMany(topicsOf).GroupBy(keyOf).Select(same => same.ToList().Join(partitionsOf)).ToList();
        topicsOf(responses[0]).Clear();
        topicsOf(responses[0]).AddRange(topics);
        return responses[0];
    }
}
