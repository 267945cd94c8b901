using System.IO.Pipelines;
using System.Net;
using System.Net.Security;
using LogCluster.Networking;
using LogCluster.Networking.Tcp;
using LogCluster.Security.Tls;
using Microsoft.AspNetCore.Connections;

namespace LogCluster.Http;

/// <summary>Adds TLS to HTTP connections, using the same certificates and rules as the node's other listeners. Thread-safe.</summary>
/// <param name="reportRefusal">Gets the peer and the reason of each handshake that was refused.</param>
public sealed class HttpsConnections(TlsServer tls, Action<PeerAddress, string> reportRefusal)
{
    private static readonly TimeSpan HandshakeMax = TimeSpan.FromSeconds(10);

    internal async Task ServeAsync(ConnectionContext connection, ConnectionDelegate next)
    {
        var plain = connection.Transport;
        await using var stream = new SslStream(new PipeStream(plain));
        try
        {
            await using var deadline = new Timer(_ => connection.Abort(), null, HandshakeMax, Timeout.InfiniteTimeSpan);
            var first = await plain.Input.ReadAsync(CancellationToken.None);
            // A probe of the port is no failed authentication.
            if (first.Buffer.IsEmpty)
                return;
            plain.Input.AdvanceTo(first.Buffer.Start);
            // The turn ends when the handshake first waits for the peer.
            await LoginThreads
                .TakeTurnAsync(() => LoginThreads.RunAsync(() => tls.AcceptAsync(stream)), connection.ConnectionClosed)
                .Unwrap();
            connection.Features.Set(tls.PrincipalOf(PeerCertificate.Of(stream.RemoteCertificate)));
        }
        catch (Exception e) when (e is IOException or OperationCanceledException)
        {
            if (e is LoginException && connection.RemoteEndPoint is IPEndPoint remote)
                reportRefusal(SocketNetwork.AddressOf(remote), e.Message);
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
