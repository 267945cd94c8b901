using LogCluster.Admin.Amqp;
using LogCluster.Admin.Configs;
using LogCluster.Admin.Connections;
using LogCluster.Admin.DeadLetters;
using LogCluster.Admin.Exchanges;

namespace LogCluster.Admin.Operations;

/// <summary>
/// The topics that a redrive may read and write because a header says so. Any writer of a dead-letter topic can forge that header, and the
/// redrive has the permissions of an operator. So with an authorizer something else must confirm an origin: the operator, the name of the
/// dead-letter topic, the settings of an exchange, or AMQP's way from that queue to this one. A target whose owner has lost a permission
/// does not count. Immutable.
/// </summary>
/// <param name="confirmed">Null trusts all.</param>
/// <param name="trustsName">False for a topic of AMQP, whose name a client chooses without any permission on that of a topic.</param>
internal sealed class TrustedOrigins(string deadLetterTopic, HashSet<string>? confirmed, bool trustsName)
{
    /// <summary>Whether record headers select among the trusted origins, on which the headers' writers may have no permission.</summary>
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
                [.. ofExchanges, .. await new ManagementClient(admin.Cluster).DeadLetterOriginsAsync(query.Topic)],
                trustsName: false
            )
            : new(query.Topic, [.. ofExchanges], trustsName: true);
    }

    /// <summary>Throws <see cref="AdminException"/> for an origin that only a header names.</summary>
    /// <param name="target">Where its records go. WRITE is enough to bind a topic, so an exchange confirms no copy out of it.</param>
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
        (await admin.Configs.ReadTopicsAsync([topic], "amqp.queue.id")).Any(setting => setting.Value.Length > 0)
        || (topic.EndsWith("-queue", StringComparison.Ordinal) && await new ManagementClient(admin.Cluster).IsServedAsync());

    private bool IsNamedAfter(string origin) =>
        deadLetterTopic == $"dlq.{origin}"
        || (
            deadLetterTopic.StartsWith(origin, StringComparison.Ordinal)
            && deadLetterTopic[origin.Length..] is ".dlq" or "-dlq" or ".DLT" or "-dlt"
        );
}
