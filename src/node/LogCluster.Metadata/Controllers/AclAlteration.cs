using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Metadata.Images;
using LogCluster.Metadata.Partitions;
using LogCluster.Protocol;
using LogCluster.Protocol.MetadataRecords;
using LogCluster.Protocol.Rpc;
using LogCluster.Rules;

namespace LogCluster.Metadata.Controllers;

/// <summary>Decides CreateAcls and DeleteAcls (KIP-801). Creating an ACL that exists succeeds without a record.</summary>
internal static class AclAlteration
{
    private static readonly string TooMany = $"One request may change {PartitionSweep.RecordsMax} ACLs at most.";

    public static MetadataDecision<CreateAclsResponse> Create(MetadataImage image, CreateAclsRequest request, Random random)
    {
        var known = image.Acls.ById.Values.ToHashSet();
        var (response, records) = (new CreateAclsResponse(), new List<IMetadataRecord>());
        foreach (var acl in request.Creations.Select(creation => creation.ToAcl()))
        {
            var flaw = request.Creations.Count > PartitionSweep.RecordsMax ? TooMany : FaultOf(acl);
            var fault = flaw is null ? null : new Fault(ErrorCode.InvalidRequest, flaw);
            if (acl.Host.Contains('/'))
                fault ??= image.Require(MetadataVersions.NetworksInAcls, "A network as the host of an ACL");
            response.Results.Add(fault is null ? new() : new() { ErrorCode = fault.Code, ErrorMessage = fault.Message });
            if (fault is not null || known.Contains(acl))
                continue;
            known.Add(acl);
            records.Add(AclImage.RecordOf(Uuid.Random(random), acl));
        }

        return new(response, records);
    }

    public static MetadataDecision<DeleteAclsResponse> Delete(AclImage image, DeleteAclsRequest request)
    {
        var (response, removed) = (new DeleteAclsResponse(), new List<Uuid>());
        var all = image.ById.ToList();
        foreach (var filter in request.Filters.Select(filter => filter.ToFilter()))
        {
            var matches = all.FindAll(entry => filter.Matches(entry.Value));
            if (filter.HasUnknown || removed.Count + matches.Count > PartitionSweep.RecordsMax)
            {
                response.FilterResults.Add(
                    new()
                    {
                        ErrorCode = ErrorCode.InvalidRequest,
                        ErrorMessage = filter.HasUnknown ? "The filter has an unknown field value." : TooMany,
                    }
                );
                continue;
            }

            removed.AddRange(matches.Select(entry => entry.Key));
            response.FilterResults.Add(new() { ErrorMessage = null, MatchingAcls = matches.ConvertAll(entry => entry.Value.ToMatch()) });
        }

        return new(response, [.. removed.Distinct().Select(id => new RemoveAccessControlEntryRecord { Id = id })]);
    }

    /// <summary>Applies changes of the <see cref="AmqpCatalog"/>, which a broker has authorized and validated.</summary>
    public static MetadataDecision<RpcResult<EmptyMessage>> AlterCatalog(MetadataImage image, AlterAmqpCatalogRequest request) =>
        image.FindObstacle(ReleaseLevel.V011) is { } obstacle
            ? new(new Fault(ErrorCode.UnsupportedVersion, obstacle), [])
            : new(new EmptyMessage(), [.. request.Records.Select(MetadataRecordCodec.Read).OfType<NoOpRecord>()]);

    private static string? FaultOf(Acl acl) =>
        acl switch
        {
            _ when AclFilter.Exactly(acl).HasUnknown => "The ACL has an unknown field value.",
            { Type: ResourceType.Any }
            or { Pattern: PatternType.Any or PatternType.Match }
            or { Operation: AclOperation.Any }
            or { Permission: PermissionType.Any } => "ANY and MATCH are for filters only.",
            { Type: ResourceType.Cluster } when acl.Name != Resource.Cluster.Name =>
                $"The cluster resource name must be {Resource.Cluster.Name}.",
            { Name: "" } => "The resource name is empty.",
            _ when acl.Host.Contains('/') && AclSet.NetworkOf(acl.Host) is null =>
                $"The host {Excerpt.Of(acl.Host)} is not a CIDR range such as 10.0.0.0/8.",
            _ when Principal.TryParse(acl.Principal) is null =>
                $"The principal {Excerpt.Of(acl.Principal)} lacks a type, as in User:alice.",
            _ => null,
        };
}
