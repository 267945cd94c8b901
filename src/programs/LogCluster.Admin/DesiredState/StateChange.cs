using LogCluster.Admin.Connections;
using LogCluster.Admin.Operations;

namespace LogCluster.Admin.DesiredState;

/// <summary>
/// Makes a cluster match a <see cref="ClusterState"/>. A listed resource gets exactly its listed settings, ACLs or quotas. Other resources
/// are unchanged, unless their names have a <see cref="PrunedPrefixes">pruned prefix</see>.
/// </summary>
public sealed class StateChange(AdminClient admin, ClusterState wanted)
{
    /// <summary>The name prefixes under which unlisted resources are deleted, in the sections that the state has.</summary>
    public IReadOnlyList<string> PrunedPrefixes { get; init; } = [];

    /// <inheritdoc cref="UserDeletion.IsForced"/>
    public bool IsForced { get; init; }

    /// <summary>Whether ACLs on a cluster without an authorizer cause only a warning.</summary>
    public bool SkipsUnenforcedAcls { get; init; }

    /// <summary>Finds the drift. It requires only permissions to describe, and reads no secret.</summary>
    public async Task<StateDrift> CompareAsync()
    {
        var plan = await PlanAsync(readSecret: null, validates: false);
        return new([.. plan.Changes.Where(change => change.Action != ResourceAction.Set)], plan.Warnings, plan.Obstacles);
    }

    /// <summary>Plans all changes, and lets the cluster validate them.</summary>
    /// <param name="readSecret">Returns a password, or throws <see cref="AdminException"/>.</param>
    public Task<StatePlan> PlanAsync(Func<SecretReference, string> readSecret) => PlanAsync(readSecret, validates: true);

    /// <summary>A queue may consume a new topic, so topics come first. Users come last, because the caller may lose its access.</summary>
    private async Task<StatePlan> PlanAsync(Func<SecretReference, string>? readSecret, bool validates)
    {
        var context = new PlanContext(admin, new(), PrunedPrefixes, validates);
        var topics = new TopicPlanner(context, wanted.Topics);
        await topics.PlanAsync();
        await new SettingsPlanner(context).PlanGroupsAsync(wanted.Groups);
        await new AmqpPlanner(context, wanted.Amqp).PlanAsync();
        await topics.PlanPruningAsync();
        await new QuotaPlanner(context).PlanAsync(wanted.Quotas);
        await new UserPlanner(context, wanted, readSecret) { IsForced = IsForced, SkipsUnenforcedAcls = SkipsUnenforcedAcls }.PlanAsync();
        if (context.PrunedCount > 0)
            context.Plan.Warnings.Add(new PlanWarning.ResourcesPruned(context.PrunedCount));
        return context.Plan;
    }
}

/// <summary>How a cluster differs from a state. Unlike a <see cref="StatePlan"/>, it is not validated, and cannot be applied.</summary>
public sealed record StateDrift(
    IReadOnlyList<ResourceChange> Changes,
    IReadOnlyList<PlanWarning> Warnings,
    IReadOnlyList<AdminException> Obstacles
);
