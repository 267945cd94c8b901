using System.IO.Pipelines;
using System.Net;
using System.Net.Security;
using LogCluster.Networking;
using LogCluster.Networking.Tcp;
using LogCluster.Node.Authentication;
using LogCluster.Security.Tls;
using Microsoft.AspNetCore.Connections;

namespace LogCluster.Server.Http;

/// <summary>TLS for the HTTP listener, by the rules of all listeners. Kestrel's own needs the services of a host. Thread-safe.</summary>
internal sealed class HttpsConnections(NodeAuthentication node)
{
    private static readonly TimeSpan HandshakeMax = TimeSpan.FromSeconds(10);

    private readonly TlsServer _tls = node.OpenHttps();

    public async Task ServeAsync(ConnectionContext connection, ConnectionDelegate next)
    {
        var plain = connection.Transport;
        await using var stream = new SslStream(new PipeStream(plain));
        try
        {
            await using var deadline = new Timer(_ => connection.Abort(), null, HandshakeMax, Timeout.InfiniteTimeSpan);
            var first = await plain.Input.ReadAsync(CancellationToken.None);
            // A probe of the port is no failed login.
            if (first.Buffer.IsEmpty)
                return;
            plain.Input.AdvanceTo(first.Buffer.Start);
            // The turn ends when the handshake first waits for the peer.
            await LoginThreads
                .TakeTurnAsync(() => LoginThreads.RunAsync(() => _tls.AcceptAsync(stream)), connection.ConnectionClosed)
                .Unwrap();
            connection.Features.Set(_tls.PrincipalOf(PeerCertificate.Of(stream.RemoteCertificate)));
        }
        catch (Exception e) when (e is IOException or OperationCanceledException)
        {
            if (e is LoginException && connection.RemoteEndPoint is IPEndPoint remote)
                node.ReportRefusal(NodeAuthentication.HttpListener, HttpCaller.AddressOf(remote.Address, remote.Port), e.Message);
            return;
        }

        connection.Transport = new Pipes(PipeReader.Create(stream, new(leaveOpen: true)), PipeWriter.Create(stream, new(leaveOpen: true)));
        try
        {
            await next(connection);
        }
        finally
        {
            connection.Transport = plain;
        }
    }

    private sealed record Pipes(PipeReader Input, PipeWriter Output) : IDuplexPipe;

    private sealed class PipeStream(IDuplexPipe pipe) : DuplexStream
    {
        public override ValueTask<int> ReadAsync(Memory<byte> buffer, CancellationToken cancellationToken = default) =>
            pipe.Input.AsStream().ReadAsync(buffer, cancellationToken);

        public override async ValueTask WriteAsync(ReadOnlyMemory<byte> buffer, CancellationToken cancellationToken = default) =>
            await pipe.Output.WriteAsync(buffer, cancellationToken);
    }
}
