using LogCluster.Amqp10.Wire;
using LogCluster.Core.Wire;
using LogCluster.Networking;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Protocols;
using LogCluster.Rules;

namespace LogCluster.Amqp10.Connections;

/// <summary>
/// Performs the connection handshake: protocol headers, SASL (section 5.3) and open. A listener without users also accepts clients that
/// skip SASL. It runs on the receive loop, and any unexpected frame ends the connection with an <see cref="IOException"/>.
/// </summary>
internal sealed class Handshake(ClientLogin login) : IHandshake
{
    private const string VirtualHostPrefix = "vhost:";

    private const int HeartbeatMsMax = 60_000;
    private const int IdleTimeoutMsMin = 100;

    /// <summary>The next expected performative; <see cref="Descriptor.None"/> if a protocol header is expected.</summary>
    private Descriptor _expected;
    private string? _mechanism;
    private FieldTable _clientProperties;

    /// <summary>
    /// Rejects a connection by writing open and close frames. Writes nothing for RabbitMQ's .NET client, which hangs unless the socket
    /// simply closes, as with RabbitMQ. That client is recognized by its only property: a connection_name equal to its container id.
    /// </summary>
    public static void WriteRejection(WireWriter output, ClientLogin login, FieldTable clientProperties, AmqpException? reason)
    {
        if (clientProperties.Fields.ToList() is [{ Name: "connection_name" } name, var container] && name.Text == container.Text)
            return;
        WriteOpen(output, login, hasFailed: true);
        new PerformativeWriter(output).WriteClose(reason);
    }

    /// <summary>Writes the broker's open frame.</summary>
    /// <param name="hasFailed">Whether a close follows at once. Clients then report its error as the result of connecting.</param>
    public static void WriteOpen(WireWriter output, ClientLogin login, bool hasFailed)
    {
        var properties = login.ServerProperties.Append(Field.Of("node", login.NodeName));
        new PerformativeWriter(output).WriteOpen(
            containerId: login.NodeName,
            frameBytesMax: Amqp10Framing.FrameBytesMax,
            channelMax: ConnectionParameters.ChannelsMaxOffered,
            idleTimeoutMs: (uint)AdvertisedTimeoutMsOf(login),
            offeredCapabilities: ["LINK_PAIR_V1_0", "ANONYMOUS-RELAY", "DELAYED_DELIVERY", "SHARED-SUBS", Open.SoleConnection],
            properties: hasFailed ? properties.Append(Field.Of("amqp:connection-establishment-failed", true)) : properties
        );
    }

    public async Task<QueueConnection?> ReadAsync(ReadOnlyMemory<byte> frame)
    {
        try
        {
            if (_expected == Descriptor.Open)
                return await OpenAsync(Open.Read(Expect(frame, FrameType.Amqp)));
            await (_expected == Descriptor.None ? ReadHeaderAsync(frame) : AuthenticateAsync(Expect(frame, FrameType.Sasl)));
            return null;
        }
        catch (AmqpException e)
        {
            if (_expected == Descriptor.Open)
                await login.SendAsync(output => WriteRejection(output, login, _clientProperties, e));
            throw new InvalidFrameException(e.ReplyText);
        }
    }

    /// <summary>Returns a quarter of the enforced idle timeout, so that late heartbeats are harmless; 0 for no timeout.</summary>
    private static int AdvertisedTimeoutMsOf(ClientLogin login) =>
        login.IdleTimeoutMs == 0 ? 0 : Math.Max(IdleTimeoutMsMin, login.IdleTimeoutMs / 4);

    private TypedValue Expect(ReadOnlyMemory<byte> frame, FrameType type) =>
        Amqp10Framing.Open(frame, type).Performative is var found && found.Descriptor == _expected
            ? found
            : throw Errors.IllegalState($"expected {_expected}");

    private async Task ReadHeaderAsync(ReadOnlyMemory<byte> header)
    {
        var isOpening = !login.Connection.NeedsLogin && header.Span.SequenceEqual(Amqp10Framing.AmqpHeader);
        await login.SendAsync(output =>
            output.WriteRaw(isOpening || _mechanism is not null ? Amqp10Framing.AmqpHeader : Amqp10Framing.SaslHeader)
        );
        _expected = isOpening ? Descriptor.Open : Descriptor.SaslInit;
        if (isOpening)
            return;
        if (_mechanism is not null || !header.Span.SequenceEqual(Amqp10Framing.SaslHeader))
            throw new InvalidFrameException("The AMQP 1.0 client skipped SASL, or sent an unsupported protocol header.");
        await SendAsync(writer => writer.WriteSaslMechanisms(login.Mechanisms));
    }

    private async Task AuthenticateAsync(TypedValue performative)
    {
        const int Ok = 0;
        const int WrongCredentials = 1;
        const int TemporaryFailure = 4;
        var fields = new FieldList(performative);
        _mechanism ??= fields.Text();
        var response = fields.Value().Data;
        if (response.IsEmpty && (_expected, _mechanism) is (Descriptor.SaslInit, "PLAIN"))
        {
            _expected = Descriptor.SaslResponse;
            await SendAsync(writer => writer.WriteSaslChallenge([]));
            return;
        }

        var code = await login.AuthenticateAsync(_mechanism, response) switch
        {
            LoginOutcome.Admitted => Ok,
            LoginOutcome.Withheld => TemporaryFailure,
            _ => WrongCredentials,
        };
        await SendAsync(writer => writer.WriteSaslOutcome(code));
        _expected = code == Ok ? Descriptor.None : throw new IOException("Authentication failed.");
    }

    private async Task<Amqp10Connection> OpenAsync(Open open)
    {
        _clientProperties = FieldTable.Of(open.Properties.ToFields().Append(Field.Of("container_id", open.ContainerId)));
        login.Require(ReleaseLevel.V011, "AMQP 1.0");
        if (open is { FrameBytesMax: < Amqp10Framing.FrameBytesMin } or { IdleTimeoutMs: > 0 and < IdleTimeoutMsMin })
            throw Errors.InvalidField(
                $"max-frame-size must be at least {Amqp10Framing.FrameBytesMin}, and idle-time-out {IdleTimeoutMsMin} ms"
            );
        await login.EnterAsync(open.HostName?.Split(VirtualHostPrefix, 2) is ["", var name] ? Addresses.Checked(name) : "/");
        var parameters = new ConnectionParameters("AMQP 1-0", (int)Math.Min(open.FrameBytesMax, Amqp10Framing.FrameBytesMax))
        {
            ClientProperties = _clientProperties,
            ClientId = open.ContainerId,
            IsClientIdUnique = open.DesiredCapabilities.Contains(Open.SoleConnection),
            HeartbeatMs = (int)new[] { open.IdleTimeoutMs, 2L * AdvertisedTimeoutMsOf(login), HeartbeatMsMax }.Where(ms => ms > 0).Min(),
            IdleTimeoutMs = 4 * AdvertisedTimeoutMsOf(login),
        };
        return new(login, parameters);
    }

    private Task SendAsync(Action<PerformativeWriter> write) => login.SendAsync(output => write(new(output)));
}
