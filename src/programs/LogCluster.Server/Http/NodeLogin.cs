using LogCluster.Http;
using LogCluster.Networking;
using LogCluster.Node.Authentication;
using LogCluster.Node.Settings;

namespace LogCluster.Server.Http;

/// <summary>
/// Authenticates requests on a node's HTTP ports, with the same users and certificates as its other listeners. Thread-safe.
/// </summary>
internal sealed class NodeLogin(NodeAuthentication node) : IHttpLogin
{
    public bool HasUsers => node.HasUsers;

    /// <summary>
    /// Creates an HTTP endpoint with authentication and optional TLS from a listener setting. Throws
    /// <see cref="BrokerConfigurationException"/> if the setting is invalid.
    /// </summary>
    /// <param name="key">The name of a setting for an HTTP listener, whose value is <paramref name="listener"/>.</param>
    public static HttpEndpoint EndpointOf(NodeAuthentication node, string key, string listener) =>
        new(
            HttpListenerAddress.Parse(listener, key),
            new NodeLogin(node),
            HttpListenerAddress.HasTls(listener)
                ? new(node.OpenHttps(), (peer, reason) => node.ReportRefusal(NodeAuthentication.HttpListener, peer, reason))
                : null
        );

    public Task<LoginOutcome> AuthenticateAsync(PeerAddress peer, string user, string password, CancellationToken aborted) =>
        node.LogInOverHttpAsync(peer, user, password, aborted);
}
