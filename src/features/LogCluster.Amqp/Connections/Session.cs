using LogCluster.Amqp.Wire;
using LogCluster.Networking;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Clients;
using LogCluster.QueueService.Runtime;

namespace LogCluster.Amqp.Connections;

/// <summary>The session of a connection of AMQP 0-9-1: it adds the result of the handshake, and the frames on their way out.</summary>
internal sealed class Session(QueueFrontend frontend, Connection connection, SessionParameters terms, IStrandOwner owner)
    : ClientSession(frontend, connection, terms.VirtualHost, terms.User, owner)
{
    public SessionParameters Terms => terms;

    public SessionOutput Output => field ??= new(this);
}

/// <summary>The result of a handshake.</summary>
internal sealed record SessionParameters
{
    public const int ChannelsMaxOffered = 2_047;

    public string VirtualHost { get; init; } = "";

    /// <summary>The name that the property user-id must have.</summary>
    public string User { get; init; } = "";

    /// <summary>How the client describes itself.</summary>
    public FieldTable ClientProperties { get; init; }

    /// <summary>On the wall clock.</summary>
    public long ConnectedMs { get; init; }

    public int FrameBytesMax { get; init; } = AmqpFraming.FrameBytesMax;

    public int ChannelsMax { get; init; } = ChannelsMaxOffered;

    /// <summary>0 without heartbeats.</summary>
    public int HeartbeatMs { get; init; }

    /// <summary>The client understands basic.cancel from a server.</summary>
    public bool TakesCancels { get; init; }

    /// <summary>The client understands connection.blocked.</summary>
    public bool TakesBlocks { get; init; }
}
