using LogCluster.Admin.Topics;

namespace LogCluster.Admin.Operations;

/// <summary>Creates topics. A topic that the cluster rejects does not prevent the others.</summary>
public sealed class TopicCreation(AdminClient admin, IReadOnlyList<string> names, TopicLayout layout)
{
    /// <summary>Validates the topics, and returns them with the cluster defaults filled in.</summary>
    public Task<List<TopicOutcome>> PlanAsync() => admin.Topics.CreateAsync(names, layout, validateOnly: true);

    public Task<List<TopicOutcome>> ApplyAsync() => admin.Topics.CreateAsync(names, layout, validateOnly: false);
}
