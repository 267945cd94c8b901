using System.Text.Json.Nodes;
using LogCluster.Admin.Amqp;
using LogCluster.Core.Security;

namespace LogCluster.Admin.DesiredState;

/// <summary>Reads the declared resources of a cluster. It fails if the caller may not describe a section, rather than omit it.</summary>
/// <param name="prefixes">Selects the resources that pruning with these prefixes would consider; empty for all.</param>
public sealed class StateExport(AdminClient admin, IReadOnlyList<string> prefixes)
{
    /// <summary>The names of all sections, in the order of a file.</summary>
    public static IReadOnlyList<string> Sections { get; } =
    ["topics", "groups", "users", "quotas", .. AmqpSection.All.Select(one => one.Id)];

    /// <summary>Reads some of the <see cref="Sections"/>. Each password becomes a reference to its own environment variable.</summary>
    public async Task<ClusterState> ReadAsync(IReadOnlyCollection<string> sections)
    {
        return new()
        {
            Topics = Has("topics") ? await ReadTopicsAsync() : null,
            Groups = Has("groups") ? await DeclaredResources.ReadGroupsAsync(admin, IsSelected) : null,
            Users = Has("users") ? await ReadUsersAsync() : null,
            Quotas = Has("quotas")
                ? (await QuotaPlanner.ReadAsync(admin)).FindAll(one => IsSelected(QuotaPlanner.NameOf(one.Entity)))
                : null,
            Amqp = await ReadAmqpAsync([.. AmqpSection.All.Where(section => Has(section.Id))]),
        };

        bool Has(string section) => sections.Contains(section, StringComparer.Ordinal);
    }

    private bool IsSelected(string name) =>
        prefixes.Count == 0 || prefixes.Any(prefix => name.StartsWith(prefix, StringComparison.Ordinal));

    private async Task<List<WantedTopic>> ReadTopicsAsync()
    {
        var topics = await DeclaredResources.ReadTopicsAsync(admin, IsSelected);
        var replicas = await admin.Reassignments.ReadReplicationFactorsAsync(topics.ConvertAll(one => one.Topic));
        return topics.ConvertAll(one => new WantedTopic(one.Topic.Name, one.Topic.Partitions.Count, replicas[one.Topic.Name], one.Config));
    }

    private async Task<List<WantedUser>> ReadUsersAsync()
    {
        var acls = (await UserPlanner.ReadAclsAsync(admin) ?? []).ToLookup(UserPlanner.PrincipalOf);
        var withPassword = (await admin.Users.ListAsync()).Select(user => Principal.User(user.Key)).ToHashSet();
        var uses = new Dictionary<string, int>(StringComparer.Ordinal);
        return
        [
            .. withPassword
                .Union(acls.Select(own => own.Key))
                .Where(principal => IsSelected(principal.Name))
                .OrderBy(principal => $"{principal}", StringComparer.Ordinal)
                .Select(principal => new WantedUser(
                    principal,
                    withPassword.Contains(principal) ? VariableOf(principal.Name) : null,
                    [.. acls[principal]]
                )),
        ];

        // Users such as a.b and a-b must not share a password. The number precedes the name, where no other name can produce it.
        SecretReference VariableOf(string user)
        {
            var name = string.Concat(user.Select(letter => char.IsAsciiLetterOrDigit(letter) ? char.ToUpperInvariant(letter) : '_'));
            var count = uses[name] = uses.GetValueOrDefault(name) + 1;
            return new SecretReference.InVariable(count == 1 ? $"PASSWORD_{name}" : $"PASSWORD{count}_{name}");
        }
    }

    private async Task<Dictionary<AmqpSection, List<JsonObject>>> ReadAmqpAsync(List<AmqpSection> sections)
    {
        var definitions =
            sections.Count == 0 ? null : await AmqpDefinitions.ReadAsync(new ManagementClient(admin.Cluster), initializes: false);
        if (definitions is null)
            return [];
        var usedHosts = AmqpSection
            .All.SelectMany(section => definitions.DeclaredOf(section).Where(entry => IsSelected(section.NameOf(entry))))
            .Select(entry => $"{entry["vhost"]}")
            .Where(host => host != ManagementClient.DefaultHost)
            .ToHashSet(StringComparer.Ordinal);
        return sections.ToDictionary(
            section => section,
            section =>
                definitions
                    .DeclaredOf(section)
                    .Where(entry =>
                        IsSelected(section.NameOf(entry))
                        || (section == AmqpSection.VirtualHosts && usedHosts.Contains(section.NameOf(entry)))
                    )
                    .OrderBy(section.KeyOf, StringComparer.Ordinal)
                    .ToList()
        );
    }
}
