using LogCluster.Amqp.Wire;
using LogCluster.Networking;
using LogCluster.QueueService.Protocols;

namespace LogCluster.Amqp.Connections;

/// <summary>AMQP 0-9-1 for the listeners of a node.</summary>
public sealed class AmqpProtocol : IQueueProtocol
{
    public Framing Framing { get; } = new AmqpFraming();

    /// <summary>Accepts any header, because an unknown one is answered with the supported version (section 4.2.2).</summary>
    public bool Accepts(ReadOnlySpan<byte> header) => true;

    /// <summary>Allows any protocol header and connection.start-ok. A throttled client also sends tune-ok and open.</summary>
    public bool PrecedesLogin(ReadOnlySpan<byte> frame) =>
        frame
            is [not (byte)FrameType.Body, _, _, _, _, _, _, _]
                or [(byte)FrameType.Method, 0, 0, _, _, _, _, 0, 10, 0, 11 or 31 or 40, ..];

    public IHandshake Begin(ClientLogin login) => new Handshake(login);
}
