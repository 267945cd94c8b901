using System.Text.Json.Nodes;
using LogCluster.Core.Security;

namespace LogCluster.Admin.DesiredState;

/// <summary>
/// The declared resources of a cluster, as a file describes them. A null or missing section is unmanaged: nothing of its kind is compared
/// or pruned. Names are unique within a section.
/// </summary>
public sealed record ClusterState
{
    public IReadOnlyList<WantedTopic>? Topics { get; init; }

    public IReadOnlyList<WantedGroup>? Groups { get; init; }

    public IReadOnlyList<WantedUser>? Users { get; init; }

    public IReadOnlyList<WantedQuota>? Quotas { get; init; }

    /// <summary>The entries of each AMQP section, in the format of RabbitMQ definitions.</summary>
    public Dictionary<AmqpSection, List<JsonObject>> Amqp { get; init; } = [];
}

/// <summary>A topic with all of its own settings. A null count selects the cluster default for a new topic, and is not compared.</summary>
public sealed record WantedTopic(string Name, int? Partitions, short? Replicas, SortedDictionary<string, string> Config);

/// <summary>All settings of a consumer group or share group.</summary>
public sealed record WantedGroup(string Name, SortedDictionary<string, string> Config);

/// <summary>A principal with all of its ACLs. Without a password, its credentials are left unchanged.</summary>
public sealed record WantedUser(Principal Principal, SecretReference? Password, IReadOnlyList<Acl> Acls)
{
    /// <summary>The name of the user in a <see cref="ResourceChange"/>.</summary>
    public string Title => TitleOf(Principal);

    internal static string TitleOf(Principal principal) => principal.Type == Principal.UserType ? principal.Name : $"{principal}";
}

/// <summary>All quotas of one entity, by quota key.</summary>
public sealed record WantedQuota(QuotaEntity Entity, SortedDictionary<string, double> Rates);

/// <summary>The location of a secret. A state never contains the secret itself.</summary>
public abstract record SecretReference
{
    public sealed record InFile(string Path) : SecretReference;

    public sealed record InVariable(string Name) : SecretReference;
}
