using LogCluster.Admin.Amqp;
using LogCluster.Admin.Configs;
using LogCluster.Admin.Connections;
using LogCluster.Core.Security;
using LogCluster.Protocol;

namespace LogCluster.Admin.Security;

/// <summary>Lists, creates and deletes ACLs (KIP-140), and predicts authorization decisions.</summary>
public sealed class AclClient(Cluster cluster)
{
    public async Task<IReadOnlyList<Acl>> ListAsync(AclFilter filter)
    {
        using var response = await (await cluster.AnyAsync()).SendAsync(filter.ToRequest());
        response.Body.ErrorCode.ThrowIfError("Listing ACLs", response.Body.ErrorMessage);
        return [.. response.Body.Resources.SelectMany(resource => resource.ToAcls())];
    }

    /// <summary>
    /// Returns whether the cluster has an authorizer. No permission is required, because a denial also proves that an authorizer exists.
    /// </summary>
    internal async Task<bool> AreEnforcedAsync()
    {
        using var response = await (await cluster.AnyAsync()).SendAsync(new AclFilter(Principal: $"{Principal.Anonymous}").ToRequest());
        return response.Body.ErrorCode != ErrorCode.SecurityDisabled;
    }

    /// <summary>Creates ACLs. An existing ACL is not an error, and an invalid ACL does not prevent the others.</summary>
    public async Task AddAsync(IReadOnlyList<Acl> acls)
    {
        using var response = await (await cluster.Quorum.ConnectAsync()).SendAsync(
            new CreateAclsRequest { Creations = [.. acls.Select(acl => acl.ToCreation())] }
        );
        foreach (var (acl, result) in acls.Zip(response.Body.Results))
            result.ErrorCode.ThrowIfError($"Adding '{acl}'", result.ErrorMessage);
    }

    /// <summary>Deletes the ACLs that match the filters, and returns them.</summary>
    public async Task<IReadOnlyList<Acl>> DeleteAsync(IEnumerable<AclFilter> filters)
    {
        using var response = await (await cluster.Quorum.ConnectAsync()).SendAsync(
            new DeleteAclsRequest { Filters = [.. filters.Select(filter => filter.ToDeletion())] }
        );
        foreach (var result in response.Body.FilterResults)
            result.ErrorCode.ThrowIfError("Deleting ACLs", result.ErrorMessage);
        var matches = response.Body.FilterResults.SelectMany(result => result.MatchingAcls).ToList();
        foreach (var match in matches)
            match.ErrorCode.ThrowIfError($"Deleting '{match.ToAcl()}'", match.ErrorMessage);
        return [.. matches.Select(match => match.ToAcl()).Distinct()];
    }

    /// <summary>
    /// Deletes exactly these ACLs, then throws if any did not exist. Otherwise an operator could believe that a permission was revoked
    /// while another ACL still grants it.
    /// </summary>
    public async Task DeleteExactlyAsync(IReadOnlyList<Acl> acls, Action<IReadOnlyList<Acl>>? onDeleted = null)
    {
        if (!acls.All(acl => AclFilter.Exactly(acl).IsExact))
            throw new AdminException("Nothing was deleted: specify each field of the ACL, without Any or Match.");
        var deleted = await DeleteAsync(acls.Select(AclFilter.Exactly));
        if (deleted.Count > 0)
            onDeleted?.Invoke(deleted);
        if (acls.Except(deleted).FirstOrDefault() is { } missing)
            throw new AdminException($"There is no ACL '{missing}'.", AdminFault.AclUnknown);
    }

    /// <summary>
    /// Predicts an authorization decision, by running the node's authorizer on the cluster's ACLs and one broker's settings.
    /// </summary>
    public async Task<AccessCheck> CheckAsync(Caller caller, AclOperation operation, Resource resource)
    {
        var inherits = OwnerOf(resource) is not null || ShareDeadLetterTopics.SourceOf(resource.Name) is not null;
        var acls = await ListAsync(inherits ? new AclFilter() : new(resource.Type, resource.Name, PatternType.Match));
        var known = await FindPolicyAsync();
        var policy = known ?? new AccessPolicy(new HashSet<Principal>(), AllowsWithoutAcl: false);
        if (
            policy.AdministratorTagManagesCluster
            && (await new ManagementClient(cluster).TryFindUserAsync(caller.Principal.Name))?["tags"] is { } tags
        )
            policy = policy with { IsForAdministrator = tags.AsArray().Any(tag => (string?)tag == "administrator") };
        // The owner of an exchange may be a retry topic.
        string[] managed = OwnerOf(resource) is { } parent ? [parent.Type == ResourceType.Topic ? parent.Name : resource.Name] : [];
        var classified = await new ConfigClient(cluster).ClassifyAsync(managed);
        var set = new AclSet(acls);
        var decision = DecideAt(caller.Host);
        var others = acls.Select(acl => acl.Host)
            .Distinct(StringComparer.Ordinal)
            .Where(host => host != Acl.Wildcard && DecideAt(host).IsAllowed != decision.IsAllowed);
        return new(decision, known is not null, [.. others.Order(StringComparer.Ordinal)]);

        // The first address of a network stands for all of it.
        AccessDecision DecideAt(string host) =>
            Decide(caller with { Host = AclSet.NetworkOf(host)?.BaseAddress.ToString() ?? host }, operation, resource);

        AccessDecision Decide(Caller user, AclOperation wanted, Resource target)
        {
            var own = policy.Decide(set, user, wanted, target);
            if (target.Type == ResourceType.Topic && ShareDeadLetterTopics.SourceOf(target.Name) is { } source)
                return ShareDeadLetterTopics.Decide(wanted, source, own, Decide(user, wanted, Resource.Topic(source)));
            return OwnerOf(target) is { } owner
                ? RocketMqTopics.Decide(wanted, owner, SourcesOf(target), own, (next, other) => Decide(user, next, other))
                : own;
        }

        IEnumerable<string> SourcesOf(Resource target) =>
            classified.Find(topic => topic.Name == target.Name && topic.Kind != TopicKind.RocketMqDelay)?.Sources ?? [];

        static Resource? OwnerOf(Resource target) => target.Type == ResourceType.Topic ? RocketMqTopics.OwnerOf(target.Name) : null;
    }

    /// <summary>Throws <see cref="AdminException"/> if deleting a resource's only ACL would open the resource to everyone.</summary>
    /// <param name="change">The subject of the error message, such as "Deleting alice".</param>
    /// <param name="isForced">Whether to proceed if the broker hides its authorizer settings.</param>
    internal async Task RequireClosedWithoutAsync(Acl sole, string change, bool isForced)
    {
        const string Setting = "allow.everyone.if.no.acl.found";
        var policy = await FindPolicyAsync();
        if (policy is { AllowsWithoutAcl: true })
            throw new AdminException(
                $"{change} would open a resource to everyone, because {Setting} is true and its only ACL is '{sole}'. First add "
                    + "an ACL of another user for that resource."
            );
        if (policy is null && !isForced)
            throw new AdminException(
                $"{change} would leave a resource without ACLs ('{sole}'), and the broker does not reveal {Setting}. If that "
                    + "setting is true, the resource would be open to everyone.",
                AdminFault.ForceRequired
            );
    }

    /// <summary>Reads the authorizer settings of one broker; null if it hides them, as Kafka does.</summary>
    private async Task<AccessPolicy?> FindPolicyAsync()
    {
        var id = new NodeId((await cluster.DescribeAsync([])).Brokers.Keys.First());
        var broker = await cluster.ConnectAsync(id);
        try
        {
            var users = await ConfigClient.ReadAsync(broker, ResourceName.Broker(id), "super.users");
            var isOpen = await ConfigClient.ReadAsync(broker, ResourceName.Broker(id), "allow.everyone.if.no.acl.found");
            var byTag = await ConfigClient.ReadAsync(broker, ResourceName.Broker(id), "amqp.administrator.manages.cluster");
            return users is not null && AccessPolicy.TryParseUsers(users) is { } parsed
                ? new(parsed, "true".Equals(isOpen, StringComparison.OrdinalIgnoreCase))
                {
                    AdministratorTagManagesCluster = "true".Equals(byTag, StringComparison.OrdinalIgnoreCase),
                }
                : null;
        }
        catch (AdminException e) when (e.Error == ErrorCode.ClusterAuthorizationFailed)
        {
            return null;
        }
    }
}

/// <summary>The decision that the cluster's authorizer would make.</summary>
/// <param name="KnowsSettings">
/// False if the broker hides the authorizer's settings, as Kafka does. The decision then assumes their defaults.
/// </param>
/// <param name="OppositeHosts">The hosts from which the same user gets the opposite decision.</param>
public sealed record AccessCheck(AccessDecision Decision, bool KnowsSettings, IReadOnlyList<string> OppositeHosts);
