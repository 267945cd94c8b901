using LogCluster.Admin.Configs;
using LogCluster.Admin.Connections;
using LogCluster.Admin.DeadLetters;
using LogCluster.Admin.Exchanges;

namespace LogCluster.Admin.Operations;

/// <summary>
/// Makes the caller the owner of an exchange's or group's ownerless deliveries, by reapplying their settings
/// (docs/internals/access.md#owners-of-background-work). Deliveries that have an owner are unchanged, so a tenant's binding never gains an
/// operator's permissions.
/// </summary>
public sealed class WorkTakeover(AdminClient admin, ResourceName work)
{
    /// <summary>
    /// Returns the settings that configure background deliveries. Reapplying a setting's current value makes the caller the owner of its
    /// deliveries.
    /// </summary>
    public static string[] KeysOf(ResourceName work) =>
        work.IsTopic ? [ExchangeClient.BindingsKey, ExchangeSource.Key, .. ExchangeClient.SideTopicKeys] : [DeadLetterClient.TopicKey];

    /// <summary>Finds the background deliveries that have no owner. The plan is empty without an authorizer, and on Apache Kafka.</summary>
    public async Task<TakeoverPlan> PlanAsync()
    {
        var settings = await admin.Configs.DescribeAsync(work, withDocumentation: false, KeysOf(work));
        var owners = (await admin.Configs.ReadOwnersAsync([work]))[0].Owners;
        var topics = new SortedSet<string>(owners.Where(one => one.Owner.Length == 0).Select(one => one.Topic), StringComparer.Ordinal);
        return new(topics, [.. settings.Select(setting => RepetitionOf(setting.Name, setting.Value ?? "", topics)).OfType<ConfigChange>()]);
    }

    /// <summary>
    /// Takes ownership by reapplying the planned settings. Throws <see cref="AdminException"/> if the plan is empty, or the caller lacks a
    /// permission that the work needs.
    /// </summary>
    public Task ApplyAsync(TakeoverPlan plan) =>
        plan.Repetitions.Count > 0
            ? admin.Configs.ApplyAsync(work, plan.Repetitions, validateOnly: false)
            : throw new AdminException($"All background work of {work} already has an owner.");

    /// <summary>Returns the change that reapplies a setting for these topics; null if the setting names none of them.</summary>
    private static ConfigChange? RepetitionOf(string key, string value, SortedSet<string> topics)
    {
        if (key == ExchangeClient.BindingsKey)
        {
            var bindings = value.Split(',').Where(binding => topics.Contains(ExchangeInfo.TargetOf(binding))).ToList();
            return bindings.Count > 0 ? new(key, ConfigChange.AppendOperation, string.Join(',', bindings)) : null;
        }

        var topic = key == ExchangeSource.Key ? ExchangeSource.Parse(value)?.Topic : value.Trim();
        return topic is not null && topics.Contains(topic) ? new(key, ConfigChange.SetOperation, value) : null;
    }
}

/// <summary>A planned takeover: the topics of the ownerless deliveries, and the settings to reapply.</summary>
public sealed record TakeoverPlan(IReadOnlyCollection<string> Topics, IReadOnlyList<ConfigChange> Repetitions);
