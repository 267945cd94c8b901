using LogCluster.Amqp.Wire;
using LogCluster.Networking;
using LogCluster.QueueService.Protocols;

namespace LogCluster.Amqp.Connections;

/// <summary>Serves AMQP 0-9-1 on the AMQP listeners of a node.</summary>
public sealed class AmqpProtocol : IQueueProtocol
{
    public Framing Framing { get; } = new AmqpFraming();

    /// <summary>
    /// Accepts every protocol header, because the handshake responds to an unknown header with the supported version (section 4.2.2).
    /// </summary>
    public bool Accepts(ReadOnlySpan<byte> header) => true;

    /// <summary>
    /// Returns whether a frame is allowed before authentication: a protocol header, start-ok, or a throttled client's tune-ok or open.
    /// </summary>
    public bool PrecedesLogin(ReadOnlySpan<byte> frame) =>
        frame
            is [not (byte)FrameType.Body, _, _, _, _, _, _, _]
                or [(byte)FrameType.Method, 0, 0, _, _, _, _, 0, 10, 0, 11 or 31 or 40, ..];

    public IHandshake Begin(ClientLogin login) => new Handshake(login);
}
