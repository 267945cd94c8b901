using LogCluster.Http;
using LogCluster.Networking;
using LogCluster.Rules;

namespace LogCluster.Testing;

/// <summary>Serves a test cluster's schema registry at one address, and forwards each request to an available node. Thread-safe.</summary>
internal sealed class RegistryProxy : IHttpLogin, IAsyncDisposable
{
    private readonly TestClusterOptions _options;
    private readonly RegistryServer _server;

    public RegistryProxy(TestClusterOptions options, IReadOnlyList<TestNode> nodes)
    {
        _options = options;
        _server = new(
            new(new(options.HostForContainers is null ? "127.0.0.1" : "0.0.0.0", 0), this),
            () => !HasUsers,
            new([]),
            async (caller, call) =>
                (
                    nodes.FirstOrDefault(node => node.IsAvailable)?.Process is { } process
                        ? await process.CallRegistryAsync(caller, call)
                        : null
                ) ?? RegistryReply.Failure(RegistryError.StoreFailed, "The node for this call is not available.")
        );
    }

    public bool HasUsers => _options.Users.Count > 0;

    /// <summary>Starts the proxy and returns its URL.</summary>
    public async Task<string> StartAsync() => $"http://127.0.0.1:{await _server.StartAsync()}";

    public Task<LoginOutcome> AuthenticateAsync(PeerAddress peer, string user, string password, CancellationToken aborted) =>
        Task.FromResult(_options.Users.Contains(new(user, password)) ? LoginOutcome.Admitted : LoginOutcome.Refused);

    public ValueTask DisposeAsync() => _server.DisposeAsync();
}
