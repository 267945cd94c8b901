using LogCluster.Networking;
using LogCluster.Security.Sasl;
using LogCluster.Security.Settings;
using LogCluster.Security.Tls;

namespace LogCluster.Security;

/// <summary>The TLS and SASL settings with which a client or a node connects to one listener. Thread-safe.</summary>
public sealed record ClientSecurity(TlsContext? Tls, SaslLogin? Sasl)
{
    public static ClientSecurity None { get; } = new(Tls: null, Sasl: null);

    /// <summary>Called with the reason when a handshake fails.</summary>
    public Action<string>? Refused { get; init; }

    /// <summary>
    /// Reads TLS and SASL from the properties of a Java client. Throws <see cref="InvalidDataException"/> with one plain sentence.
    /// </summary>
    /// <param name="login">Replaces the SASL settings.</param>
    public static ClientSecurity Of(SecuritySettings settings, TimeProvider time, SaslLogin? login = null)
    {
        var name = settings.SecurityProtocol ?? SecurityProtocol.Plaintext.Name;
        var protocol = SecurityProtocol.Find(name)
            ?? throw new InvalidDataException($"security.protocol is {name}; valid values are {string.Join(", ", SecurityProtocol.All)}.");
        settings.RefuseJavaClasses();
        return new(
            protocol.HasTls ? new TlsContext(settings, time) : null,
            login ?? (protocol.HasSasl ? new SaslLogin(settings, "sasl.mechanism", time) : null)
        );
    }

    public IDialer Over(IDialer network) => Tls is null && Sasl is null ? network : new Dialer(this, network);

    private sealed class Dialer(ClientSecurity security, IDialer network) : IDialer
    {
        public ILogin? Login => security.Sasl;

        public Task RunOnLoopAsync(Func<Task> work) => network.RunOnLoopAsync(work);

        public async ValueTask<IFrameChannel> ConnectAsync(PeerAddress peer, CancellationToken cancellation)
        {
            var channel = await network.ConnectAsync(peer, cancellation);
            if (security.Tls is not { } tls)
                return channel;
            try
            {
                await using (cancellation.Register(channel.Dispose))
                    await channel.SecureAsync(tls.HandshakeWith(peer));
                return channel;
            }
            catch (Exception e)
            {
                channel.Dispose();
                if (e is LoginException)
                    security.Refused?.Invoke(e.Message);
                throw;
            }
        }
    }
}
