using System.Globalization;
using LogCluster.Coordinators.Transactions;
using LogCluster.Core;
using LogCluster.Metadata.Images;

namespace LogCluster.QueueService.Transactions;

/// <summary>
/// The producer identities with which a node runs one commit at a time. Each commit uses a new epoch, so its sequences start at 0.
/// </summary>
internal sealed class CommitProducer(NodeId node, long brokerEpoch, long number)
{
    public string TransactionalId { get; } = $"{QueueParticipants.IdPrefix}{node.Value}-{brokerEpoch}-{number}";

    public long BrokerEpoch => brokerEpoch;

    /// <summary>The producer of the next coordinated commit; null until the coordinator has assigned it.</summary>
    public (long Id, short Epoch)? Transactional { get; set; }

    /// <summary>The producer of the last one-phase commit.</summary>
    public (long Id, short Epoch)? Idempotent { get; set; }

    /// <summary>Whether the coordinator may have a transaction that is not complete.</summary>
    public bool IsInTransaction { get; set; }

    /// <summary>Returns whether a transactional id belongs to a node that is fenced or has restarted.</summary>
    public static bool IsAbandoned(string transactionalId, MetadataImage image) =>
        transactionalId.StartsWith(QueueParticipants.IdPrefix, StringComparison.Ordinal)
        && transactionalId.Split('-') is [_, var owner, var registration, _]
        && int.TryParse(owner, CultureInfo.InvariantCulture, out var id)
        && long.TryParse(registration, CultureInfo.InvariantCulture, out var epoch)
        && (image.Brokers.GetValueOrDefault(new(id)) is not { IsFenced: false } broker || broker.Epoch > epoch);
}
