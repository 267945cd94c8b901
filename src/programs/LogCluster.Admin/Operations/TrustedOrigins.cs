using LogCluster.Admin.Amqp;
using LogCluster.Admin.Configs;
using LogCluster.Admin.Connections;
using LogCluster.Admin.DeadLetters;
using LogCluster.Admin.Exchanges;

namespace LogCluster.Admin.Operations;

/// <summary>
/// Decides which origin topics named in dead-letter headers a redrive may access. Any writer can forge those headers, and the redrive runs
/// with an operator's permissions. With an authorizer, an origin therefore requires confirmation: from the operator, the dead-letter topic
/// name, exchange settings, or an AMQP dead-letter route. Routes whose owner has lost a permission are ignored. Immutable.
/// </summary>
/// <param name="confirmed">The confirmed origin topics; null to trust all origins.</param>
/// <param name="trustsName">
/// Whether the topic name can confirm an origin. False for AMQP queues, which clients name without any topic permission.
/// </param>
internal sealed class TrustedOrigins(string deadLetterTopic, HashSet<string>? confirmed, bool trustsName)
{
    /// <summary>
    /// Whether to warn that record headers select the origins, although their writers may lack permission on those topics.
    /// </summary>
    public bool RestsOnHeaders => confirmed is not null;

    public static async Task<TrustedOrigins> FindAsync(AdminClient admin, DeadLetterQuery query)
    {
        if (query.Filter.Topic is not null || !await admin.Acls.AreEnforcedAsync())
            return new(query.Topic, confirmed: null, trustsName: true);
        var exchanges = (await new ExchangeClient(admin).FindAsync())
            .Where(exchange => exchange.SideTopics.Contains(query.Topic, StringComparer.Ordinal))
            .ToList();
        var owners = await admin.Configs.ReadOwnersAsync(exchanges.Select(exchange => ResourceName.Topic(exchange.Topic.Name)));
        var denied = owners
            .SelectMany(work => work.Owners.Where(one => one.Denial.Length > 0).Select(one => (work.Work, one.Topic)))
            .ToHashSet();
        var ofExchanges =
            from exchange in exchanges
            from topic in exchange.Bindings.Select(binding => binding.Split(':')[0]).Concat(exchange.SideTopics).Append(exchange.Topic.Name)
            where !denied.Contains((ResourceName.Topic(exchange.Topic.Name), topic))
            select topic;
        return await MayBeOfAmqpAsync(admin, query.Topic)
            ? new(
                query.Topic,
                [
                    with(StringComparer.Ordinal),
                    .. ofExchanges,
                    .. await new ManagementClient(admin.Cluster).DeadLetterOriginsAsync(query.Topic),
                ],
                trustsName: false
            )
            : new(query.Topic, [with(StringComparer.Ordinal), .. ofExchanges], trustsName: true);
    }

    /// <summary>Verifies that an origin is trusted, and otherwise throws <see cref="AdminException"/>.</summary>
    /// <param name="target">
    /// The destination topic. An exchange confirms only redrives back to the origin, because binding a topic requires only WRITE.
    /// </param>
    public void Require(string origin, string target)
    {
        var isConfirmed = confirmed is null || (target == origin && confirmed.Contains(origin));
        if (!isConfirmed && !(trustsName && IsNamedAfter(origin)))
            throw new AdminException(
                $"Records of {deadLetterTopic} name {Excerpt.Of(origin)} as their origin, but their producer may have forged that.",
                AdminFault.OriginUnconfirmed
            );
    }

    /// <summary>
    /// Returns whether a topic may belong to an AMQP queue. The suffix counts too, because the caller may lack the permission to read the
    /// settings of the topic.
    /// </summary>
    private static async Task<bool> MayBeOfAmqpAsync(AdminClient admin, string topic) =>
        (await admin.Configs.ClassifyAsync([topic])).Exists(found => found.Kind.IsOfQueue())
        || (AmqpTopics.StemOf(topic) is not null && await new ManagementClient(admin.Cluster).IsServedAsync());

    private bool IsNamedAfter(string origin) =>
        deadLetterTopic == $"dlq.{origin}"
        || ShareDeadLetterTopics.SourceOf(deadLetterTopic) == origin
        || (RocketMqTopics.IsRetry(origin) && deadLetterTopic == RocketMqTopics.DeadLettersOf(RocketMqTopics.GroupOf(origin)!))
        || (
            deadLetterTopic.StartsWith(origin, StringComparison.Ordinal)
            && deadLetterTopic[origin.Length..] is ".dlq" or "-dlq" or ".DLT" or "-dlt"
        );
}
