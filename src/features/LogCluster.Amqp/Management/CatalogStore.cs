using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Protocol.Amqp;
using LogCluster.Rules;

namespace LogCluster.Amqp.Management;

/// <summary>
/// Reads and changes the <see cref="AmqpCatalog"/> for one API call. Until the cluster is finalized at release 0.11, it translates entries
/// to and from <see cref="LegacyPermissions"/>. The node writes in its own name, so the caller must authorize each change.
/// </summary>
internal sealed class CatalogStore(ApiCall call)
{
    /// <summary>The most entries, ACLs or passwords in one controller request.</summary>
    public const int RequestEntriesMax = 1_000;

    private (AclImage Acls, CredentialsImage Credentials, LegacyPermissions Permissions)? _legacy;

    public bool IsFinalized => Image.IsFinalizedAt(ReleaseLevel.V011);

    public AmqpCatalog Current => IsFinalized ? Image.Acls.Catalog : Legacy.Catalog;

    private MetadataImage Image => call.Node.Image;

    private LegacyPermissions Legacy
    {
        get
        {
            var image = Image;
            if (_legacy?.Acls != image.Acls || _legacy?.Credentials != image.Credentials)
                _legacy = (image.Acls, image.Credentials, new(image.Acls.ById.Values, image.Credentials));
            return _legacy!.Value.Permissions;
        }
    }

    public static void ThrowIfRejected(ErrorCode error, string? message)
    {
        if (error is not (ErrorCode.None or ErrorCode.ResourceNotFound))
            throw new AmqpException(
                error.IsRetriable() ? ReplyCode.InternalError : ReplyCode.PreconditionFailed,
                $"the controller rejected the change: {message ?? $"{error}"}"
            );
    }

    public IEnumerable<CatalogEntry> All(CatalogKind kind) => Current.Entries.Where(entry => entry.Key.Kind == kind);

    /// <summary>Throws <see cref="AmqpException"/> for a feature that a node of release 0.10 would ignore.</summary>
    public void RequireFinalized(string feature)
    {
        if (!IsFinalized)
            throw AmqpException.Precondition($"{feature} requires \"logctl cluster finalize\" first");
    }

    /// <summary>Returns the entry, or throws <see cref="AmqpException"/> if the cluster cannot store it yet.</summary>
    public CatalogEntry Checked(CatalogEntry entry)
    {
        try
        {
            _ = IsFinalized ? [] : LegacyPermissions.AclsOf(entry);
            return entry;
        }
        catch (FormatException e)
        {
            throw AmqpException.Precondition(e.Message);
        }
    }

    public Task RemoveAsync(IEnumerable<CatalogEntry> entries) => ApplyAsync(entries.Select(entry => CatalogEntry.Removal(entry.Key)));

    /// <summary>Applies changes, of which the last for each key counts. Completes when every node enforces them.</summary>
    public async Task ApplyAsync(params IEnumerable<CatalogEntry> changes)
    {
        var effective = changes
            .GroupBy(change => change.Key, (_, same) => Checked(same.Last()))
            .Where(change => !Current.Reflects(change))
            .ToList();
        if (effective is [])
            return;
        if (IsFinalized)
            await WriteAsync(effective);
        else
            await ReplaceAclsAsync(
                [.. effective.SelectMany(change => Legacy.Generated[change.Key])],
                [.. effective.SelectMany(LegacyPermissions.AclsOf)]
            );
        effective.ForEach(change => call.Permissions.Audit($"{change}"));
        await call.SpreadMetadataAsync();
    }

    /// <summary>Adds ACLs before it deletes others, so access that both lists grant is never interrupted.</summary>
    public async Task ReplaceAclsAsync(List<Acl> present, List<Acl> wanted)
    {
        var (added, deleted) = (wanted.Except(present).ToList(), present.Except(wanted).ToList());
        foreach (var some in added.Chunk(RequestEntriesMax))
        {
            var response = await call.Node.Controller.CreateAclsAsync(new() { Creations = [.. some.Select(acl => acl.ToCreation())] });
            response.Results.ForEach(result => ThrowIfRejected(result.ErrorCode, result.ErrorMessage));
        }
        foreach (var some in deleted.Chunk(RequestEntriesMax))
        {
            var response = await call.Node.Controller.DeleteAclsAsync(
                new() { Filters = [.. some.Select(acl => AclFilter.Exactly(acl).ToDeletion())] }
            );
            response.FilterResults.ForEach(result => ThrowIfRejected(result.ErrorCode, result.ErrorMessage));
        }
        await call.UntilAsync(() =>
            Task.FromResult(Image.Acls.ById.Values.ToHashSet() is var all && all.IsSupersetOf(added) && !all.Overlaps(deleted))
        );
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
            if (await call.Node.Controller.AlterAmqpCatalogAsync(request, Image) is (_, { } error))
                ThrowIfRejected(error.Code, error.Message);
        }
        // Another call may change the same key at the same time, so any new entry ends the wait.
        await call.UntilAsync(() =>
            Task.FromResult(changes.TrueForAll(change => Current.Reflects(change) || Current.Find(change.Key) != before.Find(change.Key)))
        );
    }
}
