using LogCluster.Metadata.Configuration;
using LogCluster.Rules;

namespace LogCluster.Node.Settings;

/// <summary>Reads the settings of Kafka's StandardAuthorizer (KIP-801).</summary>
public static class AuthorizerSettings
{
    /// <summary>
    /// Parses the authorizer settings; null if no authorizer is configured. Throws <see cref="BrokerConfigurationException"/> if they are
    /// invalid.
    /// </summary>
    public static AccessPolicy? PolicyOf(NodeConfig config)
    {
        if (config.AuthorizerClassName is not { Length: > 0 } name)
            return null;
        if (name != AccessPolicy.ClassName)
            throw new BrokerConfigurationException(
                $"authorizer.class.name is {name}, but other authorizers are not supported: use {AccessPolicy.ClassName}."
            );
        var users = config.SuperUsers ?? "";
        return new AccessPolicy(
            AccessPolicy.TryParseUsers(users)
                ?? throw new BrokerConfigurationException($"super.users is {users}, but requires the form User:alice;User:bob."),
            config.AllowEveryoneIfNoAclFound
        )
        {
            AdministratorTagManagesCluster = config.AmqpAdministratorManagesCluster,
        };
    }
}
