using LogCluster.RocketMq.Runtime;
using LogCluster.RocketMq.Wire;

namespace LogCluster.RocketMq.Clients;

/// <summary>One connection of a RocketMQ client, to which the node can also send requests. Thread-safe.</summary>
internal sealed class RemotingClient(RocketMqContext node, Connection connection)
{
    private const int ProducerGroupsMax = 1_000;

    /// <summary>The unsent bytes above which the client gets no further requests.</summary>
    private const int UnsentBytesMax = 4 << 20;

    private readonly Lock _lock = new();
    private readonly HashSet<string> _producerGroups = new(StringComparer.Ordinal);
    private readonly Dictionary<int, TaskCompletionSource<Command?>> _calls = [];
    private (bool IsBinary, string Language, int Version) _dialect = (false, "JAVA", 0);
    private int _lastCallId;

    public Connection Connection => connection;

    /// <summary>The client id from a heartbeat or a lock request; null before the first.</summary>
    public string? Id { get; set; }

    /// <summary>The client's address as a message's born host.</summary>
    public long BornHost { get; } = PhysicalOffset.HostOf(connection.Remote) ?? connection.Remote.Port;

    /// <summary>This node's address as the store host of the messages that the client sends or receives.</summary>
    public required long StoreHost { get; init; }

    /// <summary>The monotonic time of the last request.</summary>
    public long ActiveMs { get; private set; } = node.MonotonicMs;

    /// <summary>The wall clock time at which the node accepted the connection.</summary>
    public long ConnectedAtMs { get; } = node.Runtime.TimestampMs;

    /// <summary>Whether the client has sent a request that the node has accepted.</summary>
    public bool HasSentRequest { get; private set; }

    public Dialect Dialect => Dialect.Of(_dialect.Language);

    /// <summary>Whether the listener requires signatures, and the connection has never presented one.</summary>
    public bool IsUnauthenticated => connection.NeedsLogin && connection.Caller.Principal == Principal.Anonymous;

    public bool IsClosed => connection.Closed.IsCompleted || connection.Closing.IsCancellationRequested;

    /// <summary>Whether the client is authenticated, and reads what the node sends.</summary>
    public bool AcceptsPushes => !IsClosed && !connection.NeedsLogin && connection.UnsentBytes < UnsentBytesMax;

    public bool Allows(AclOperation operation, string topic) =>
        new Access(node.Services.Authorizer, connection.Caller, "RocketMQ push").Allows(operation, Resource.Topic(topic));

    public void OnRequest(Command request)
    {
        (_dialect, ActiveMs, HasSentRequest) = ((request.IsBinary, request.Language, request.Version), node.MonotonicMs, true);
        connection.Activity.Software ??= $"remoting-{request.Language} {request.Version}";
    }

    public RocketMqGroup.Client Describe(string clientId) =>
        new()
        {
            Id = clientId,
            User = $"{connection.Caller.Principal}",
            Host = connection.Remote.Host,
            Port = connection.Remote.Port,
            Language = _dialect.Language,
            Version = _dialect.Version,
        };

    public bool IsProducerOf(string group)
    {
        lock (_lock)
            return _producerGroups.Contains(group);
    }

    public void AddProducerGroup(string group)
    {
        lock (_lock)
        {
            if (_producerGroups.Count == ProducerGroupsMax && !_producerGroups.Contains(group))
                throw RemotingException.Invalid($"A client may have at most {ProducerGroupsMax} producer groups.");
            _producerGroups.Add(group);
        }
    }

    public void RemoveProducerGroup(string group)
    {
        lock (_lock)
            _producerGroups.Remove(group);
    }

    /// <summary>Sends a one-way request. Returns false if the client does not accept it.</summary>
    public bool TryPush(Command request) => TrySend(request, Command.OneWayFlag, Interlocked.Increment(ref _lastCallId));

    /// <summary>Sends a request, and returns the client's response; null after a timeout.</summary>
    public async Task<Command?> CallAsync(Command request)
    {
        var (id, response) = (
            Interlocked.Increment(ref _lastCallId),
            new TaskCompletionSource<Command?>(TaskCreationOptions.RunContinuationsAsynchronously)
        );
        lock (_lock)
            _calls[id] = response;
        using var timeout = node.Time.CreateTimer(
            _ => Complete(id, null),
            null,
            TimeSpan.FromMilliseconds(RocketMqContext.WaitMsMax),
            Timeout.InfiniteTimeSpan
        );
        if (!TrySend(request, flags: 0, id))
            Complete(id, null);
        return await response.Task;
    }

    /// <summary>Completes a call, unless it has timed out. Copies the body of the response.</summary>
    public void Complete(int id, Command? response)
    {
        lock (_lock)
        {
            if (!_calls.Remove(id, out var call))
                return;
            response?.Body = response.Body.ToArray();
            call.SetResult(response);
        }
    }

    private bool TrySend(Command request, int flags, int id)
    {
        if (!AcceptsPushes)
            return false;
        (request.Flags, request.Id, request.IsBinary, request.Version) = (flags, id, _dialect.IsBinary, _dialect.Version);
        _ = connection.PushAsync(CommandCodec.Write(request)).AsTask();
        return true;
    }
}
