using LogCluster.Http;
using LogCluster.Networking;
using LogCluster.Node.Authentication;
using LogCluster.Node.Settings;

namespace LogCluster.Server.Http;

/// <summary>The login on every HTTP port of a node: the users and the certificates of its other listeners. Thread-safe.</summary>
internal sealed class NodeLogin(NodeAuthentication node) : IHttpLogin
{
    public bool HasUsers => node.HasUsers;

    /// <summary>
    /// Reads the setting of an HTTP listener. Throws <see cref="BrokerConfigurationException"/> with one plain sentence if the setting
    /// cannot be used.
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
