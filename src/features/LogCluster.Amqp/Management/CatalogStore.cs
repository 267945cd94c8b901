using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Protocol.Amqp;
using LogCluster.Rules;

namespace LogCluster.Amqp.Management;

/// <summary>
/// Reads and changes the <see cref="AmqpCatalog"/> for one API call. Writes use the node's own principal, so the calling code must
/// authorize each change.
/// </summary>
internal sealed class CatalogStore(ApiCall call)
{
    /// <summary>The maximum number of entries or passwords in one controller request.</summary>
    public const int RequestEntriesMax = 1_000;

    public AmqpCatalog Current => Image.Acls.Catalog;

    private MetadataImage Image => call.Node.Image;

    public static void ThrowIfRejected(ErrorCode error, string? message)
    {
        if (error is not (ErrorCode.None or ErrorCode.ResourceNotFound))
            throw new AmqpException(
                error.IsRetriable() ? ReplyCode.InternalError : ReplyCode.PreconditionFailed,
                $"the controller rejected the change: {message ?? $"{error}"}"
            );
    }

    public IEnumerable<CatalogEntry> All(CatalogKind kind) => Current.Entries.Where(entry => entry.Key.Kind == kind);

    /// <summary>
    /// Validates that the cluster's release level supports an entry, and returns the entry. Throws <see cref="AmqpException"/> otherwise.
    /// </summary>
    public CatalogEntry Checked(CatalogEntry entry) =>
        !entry.IsRemoval && Image.FindObstacle(ReleaseLevel.V011) is { } obstacle
            ? throw AmqpException.Precondition($"the {AclWords.Of(entry.Key.Kind).Replace('-', ' ')} cannot be set, because {obstacle}")
            : entry;

    public Task RemoveAsync(IEnumerable<CatalogEntry> entries) => ApplyAsync(entries.Select(entry => CatalogEntry.Removal(entry.Key)));

    /// <summary>
    /// Applies catalog changes, and waits until every node enforces them. If several changes have the same key, the last wins.
    /// </summary>
    public async Task ApplyAsync(params IEnumerable<CatalogEntry> changes)
    {
        var effective = changes
            .GroupBy(change => change.Key, (_, same) => Checked(same.Last()))
            .Where(change => !Current.Reflects(change))
            .ToList();
        if (effective is [])
            return;
        var before = Current;
        await WriteAsync(effective);
        foreach (var change in effective)
            call.Permissions.Audit(before.Find(change.Key)?.ShowValues() is [_, ..] former ? $"{change}, which was{former}" : $"{change}");
        await call.SpreadMetadataAsync();
    }

    private async Task WriteAsync(List<CatalogEntry> changes)
    {
        var before = Current;
        foreach (var some in changes.Chunk(RequestEntriesMax))
        {
            var request = new AlterAmqpCatalogRequest
            {
                Records = [.. some.Select(change => (ReadOnlyMemory<byte>)MetadataRecordCodec.Write(change.ToRecord()))],
            };
            if (await call.Node.Services.Controller.AlterAmqpCatalogAsync(request, Image) is (_, { } error))
                ThrowIfRejected(error.Code, error.Message);
        }
        // Another call may change the same key at the same time, so any new entry ends the wait.
        await call.UntilAsync(() =>
            Task.FromResult(changes.TrueForAll(change => Current.Reflects(change) || Current.Find(change.Key) != before.Find(change.Key)))
        );
    }
}
