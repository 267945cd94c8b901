using System.Threading.Channels;
using LogCluster.RocketMq.Clients;
using LogCluster.RocketMq.Grpc.Leases;
using LogCluster.RocketMq.Grpc.Runtime;
using LogCluster.RocketMq.Grpc.Wire;

namespace LogCluster.RocketMq.Grpc.Clients;

/// <summary>One producer or consumer on one connection, which several clients of a process may share. Thread-safe.</summary>
internal sealed class GrpcClient(GrpcContext grpc, Connection connection, string id) : IDisposable
{
    /// <summary>The estimated memory of a client without its subscriptions.</summary>
    public const int OverheadBytes = 4 << 10;

    private readonly Lock _lock = new();
    private readonly CancellationTokenSource _ended = new();
    private GroupMember? _member;

    /// <summary>The identity and the producer groups that the shared RocketMQ code requires.</summary>
    public RemotingClient Shared { get; } = new(grpc.Node, connection) { StoreHost = 0 };

    /// <summary>The monotonic time of the last call.</summary>
    public long ActiveMs { get; set; } = grpc.Node.MonotonicMs;

    /// <summary>The commands for the client's telemetry stream; null while it has none.</summary>
    public TelemetryOutbox? Telemetry { get; set; }

    public CancellationToken Ended => _ended.Token;

    /// <summary>Returns the client's membership, which begins with the first call. The caller has checked READ on the group.</summary>
    public GroupMember MemberOf(string group)
    {
        lock (_lock)
        {
            if (_ended.IsCancellationRequested)
                throw new StatusException(V2.Code.HaNotAvailable, "The client's session has ended. Retry the call.");
            if (_member is null)
            {
                var member = _member = new(grpc, connection.Caller, id, group);
                grpc.Node.Spawn(() => member.RunAsync(Ended));
            }

            return _member.Group == group
                ? _member
                : throw new StatusException(V2.Code.IllegalConsumerGroup, $"The client {Excerpt.Of(id)} belongs to another group.");
        }
    }

    public void Dispose() => _ended.Cancel();
}

/// <summary>The unsent commands of one telemetry stream. Thread-safe.</summary>
internal sealed class TelemetryOutbox
{
    /// <summary>The unsent bytes above which the stream gets no further commands.</summary>
    private const int UnsentBytesMax = 4 << 20;

    private readonly Channel<V2.TelemetryCommand> _commands = Channel.CreateUnbounded<V2.TelemetryCommand>();
    private int _unsentBytes;

    /// <summary>Queues a command. Returns false if the stream has ended, or its client does not read.</summary>
    public bool TryAdd(V2.TelemetryCommand command)
    {
        if (Volatile.Read(ref _unsentBytes) > UnsentBytesMax)
            return false;
        Interlocked.Add(ref _unsentBytes, command.CalculateSize());
        return _commands.Writer.TryWrite(command);
    }

    public void Close() => _commands.Writer.TryComplete();

    /// <summary>Sends the commands in order, until the outbox is closed.</summary>
    public async Task SendAllAsync(Func<V2.TelemetryCommand, Task> send)
    {
        await foreach (var command in _commands.Reader.ReadAllAsync(CancellationToken.None))
        {
            await send(command);
            Interlocked.Add(ref _unsentBytes, -command.CalculateSize());
        }
    }
}
