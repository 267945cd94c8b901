using System.Net.Sockets;
using System.Text;

namespace LogCluster.Server.Containers;

/// <summary>
/// Serves the node's readiness on a Unix socket until disposed: each connection receives <see cref="Ready"/> or the reasons why the node is
/// not ready. Health checks therefore require no port, certificate or authentication.
/// </summary>
internal sealed class ReadinessSocket : IDisposable
{
    public const string Ready = "The node is ready.";

    private static readonly TimeSpan ResponseTimeMax = TimeSpan.FromSeconds(4);
    private static readonly TimeSpan PauseAfterFailure = TimeSpan.FromMilliseconds(100);

    private readonly Socket _listener = NewSocket();

    /// <summary>Starts listening on a Unix socket.</summary>
    /// <param name="reasonsNotReady">Returns why the node is not ready. It is called on the thread pool.</param>
    public ReadinessSocket(string path, Func<IReadOnlyList<string>> reasonsNotReady)
    {
        // A killed node leaves its file. That of a running one stays, and the next line fails.
        if (!IsServed(path))
            File.Delete(path);
        _listener.Bind(new UnixDomainSocketEndPoint(path));
        _listener.Listen();
        _ = ServeAsync(reasonsNotReady);
    }

    /// <summary>Queries a node's readiness socket. Returns <see cref="Ready"/>, or the reasons why the node is not ready.</summary>
    public static async Task<string> AskAsync(string path)
    {
        using var limit = new CancellationTokenSource(ResponseTimeMax);
        using var socket = NewSocket();
        try
        {
            await socket.ConnectAsync(new UnixDomainSocketEndPoint(path), limit.Token);
            using var reader = new StreamReader(new NetworkStream(socket));
            return await reader.ReadToEndAsync(limit.Token);
        }
        catch (Exception e) when (e is SocketException or IOException or OperationCanceledException)
        {
            return $"No node responds at {path}.";
        }
    }

    public void Dispose() => _listener.Dispose();

    private static bool IsServed(string path)
    {
        using var probe = NewSocket();
        try
        {
            probe.Connect(new UnixDomainSocketEndPoint(path));
            return true;
        }
        catch (SocketException)
        {
            return false;
        }
    }

    private static Socket NewSocket() => new(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified);

    private async Task ServeAsync(Func<IReadOnlyList<string>> reasonsNotReady)
    {
        while (true)
        {
            try
            {
                using var caller = await _listener.AcceptAsync();
                await caller.SendAsync(Encoding.UTF8.GetBytes(string.Join('\n', reasonsNotReady().DefaultIfEmpty(Ready))));
            }
            catch (SocketException)
            {
                await Task.Delay(PauseAfterFailure);
            }
            catch (ObjectDisposedException)
            {
                return;
            }
        }
    }
}
