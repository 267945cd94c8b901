using LogCluster.Amqp10.Connections;
using LogCluster.Amqp10.Wire;
using LogCluster.Networking;
using LogCluster.QueueService.Protocols;

namespace LogCluster.Amqp10;

/// <summary>Serves OASIS AMQP 1.0 on the AMQP listeners of a node.</summary>
public sealed class Amqp10Protocol : IQueueProtocol
{
    public Framing Framing { get; } = new Amqp10Framing();

    public bool Accepts(ReadOnlySpan<byte> header) => header.StartsWith("AMQP"u8) && header is [_, _, _, _, _, 1, 0, 0];

    /// <summary>
    /// Returns whether a frame is allowed before authentication: a protocol header or a SASL frame. A leading zero rules out AMQP 0-9-1
    /// frames.
    /// </summary>
    public bool PrecedesLogin(ReadOnlySpan<byte> frame) => Accepts(frame) || frame is [0, _, _, _, _, (byte)FrameType.Sasl, ..];

    public IHandshake Begin(ClientLogin login) => new Handshake(login);
}
