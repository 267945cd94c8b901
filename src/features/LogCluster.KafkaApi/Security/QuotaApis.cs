using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.KafkaApi.Requests;
using LogCluster.Metadata.Controllers;
using LogCluster.Node.Controllers;
using LogCluster.Protocol;

namespace LogCluster.KafkaApi.Security;

/// <summary>Handles AlterClientQuotas 0-1 (KIP-546): changes client quotas, and responds once this node has applied the change.</summary>
public sealed class AlterClientQuotasHandler(ControllerClient controller, MetadataCache metadata)
    : ApiHandler<AlterClientQuotasRequest, AlterClientQuotasResponse>
{
    protected override Admission Authorize(AlterClientQuotasRequest request, RequestContext context) =>
        Require(context.Access.Check(AclOperation.AlterConfigs, Resource.Cluster), fault => Reject(request, fault));

    protected override async ValueTask<AlterClientQuotasResponse?> HandleAsync(AlterClientQuotasRequest request, RequestContext context)
    {
        var before = metadata.Current.Quotas;
        try
        {
            var response = await controller.AlterQuotasAsync(request, context.Call);
            var made = Made(request, response).ToList();
            context.Audit(
                from change in made
                let former = before.Find(change.Entity, change.Key) is { } quota ? $"{quota.Rate}" : "unset"
                select change.Rate is null
                    ? $"removed {change.Key} of {change.Entity}, which was {former}"
                    : $"set {change.Key} of {change.Entity} to {change.Rate}, which was {former}"
            );
            await metadata.WaitUntilAsync(image =>
                made.TrueForAll(change => image.Quotas.Find(change.Entity, change.Key)?.Rate == change.Rate)
            );
            return response;
        }
        catch (Exception e) when (e.IsControllerFault())
        {
            return Reject(request, ControllerFaults.Of(e));
        }
    }

    private static AlterClientQuotasResponse Reject(AlterClientQuotasRequest request, Fault fault) =>
        new() { Entries = request.Entries.ConvertAll(entry => QuotaAlteration.ResultOf(entry, fault)) };

    private static IEnumerable<(QuotaEntity Entity, string Key, double? Rate)> Made(
        AlterClientQuotasRequest request,
        AlterClientQuotasResponse response
    ) =>
        from result in response.Entries
        where result.ErrorCode == ErrorCode.None && !request.ValidateOnly
        let entity = QuotaEntity.Of(result.Entity.Select(part => (part.EntityType, part.EntityName)))
        join entry in request.Entries on entity equals QuotaAlteration.EntityOf(entry)
        where QuotaAlteration.FaultOfEntity(entry) is null
        from change in entry.Ops
        select (entity, change.Key, change.Remove ? (double?)null : change.Value);
}

/// <summary>
/// Handles DescribeClientQuotas 0-1 (KIP-546): returns the quota entities that match every filter component. A strict filter excludes
/// entities with additional components.
/// </summary>
public sealed class DescribeClientQuotasHandler(MetadataCache metadata)
    : ApiHandler<DescribeClientQuotasRequest, DescribeClientQuotasResponse>
{
    private const sbyte ExactName = 0;
    private const sbyte DefaultName = 1;
    private const sbyte AnyName = 2;

    protected override Admission Authorize(DescribeClientQuotasRequest request, RequestContext context) =>
        Require(context.Access.Check(AclOperation.DescribeConfigs, Resource.Cluster), fault => Reject(fault with { Message = null }));

    protected override ValueTask<DescribeClientQuotasResponse?> HandleAsync(DescribeClientQuotasRequest request, RequestContext context)
    {
        if (FaultOf(request.Components) is { } fault)
            return new(Reject(fault));
        var entities = metadata.Current.Quotas.All.GroupBy(quota => quota.Entity).Where(quotas => Matches(request, quotas.Key));
        return new(new DescribeClientQuotasResponse { Entries = [.. entities.Select(Describe)] });
    }

    private static bool Matches(DescribeClientQuotasRequest filter, QuotaEntity entity) =>
        (!filter.Strict || entity.Parts.Count() == filter.Components.Count)
        && filter.Components.TrueForAll(wanted =>
            entity.Parts.Any(part => part.Type == wanted.EntityType && (wanted.MatchType == AnyName || part.Name == wanted.Match))
        );

    private static Fault? FaultOf(List<DescribeClientQuotasRequest.ComponentData> components)
    {
        var types = new List<string>();
        foreach (var component in components)
        {
            var type = component.EntityType;
            if (type.Length == 0)
                return new(ErrorCode.InvalidRequest, "Invalid empty entity type.");
            if (!QuotaEntity.IsType(type))
                return new(ErrorCode.UnsupportedVersion, $"Unsupported entity type {Excerpt.Of(type)}");
            if (types.Contains(type))
                return new(ErrorCode.InvalidRequest, $"Entity type {type} cannot appear more than once in the filter.");
            if ((component.MatchType, component.Match) is not ((ExactName, not null) or (DefaultName or AnyName, null)))
                return new(ErrorCode.InvalidRequest, "The match type must be 0 with a name, or 1 or 2 without one.");
            types.Add(type);
        }

        return types.Count > 1 && types.Contains(QuotaEntity.IpType)
            ? new(ErrorCode.InvalidRequest, "An IP filter cannot specify a user or a client id.")
            : null;
    }

    private static DescribeClientQuotasResponse.EntryData Describe(IGrouping<QuotaEntity, Quota> quotas) =>
        new()
        {
            Entity =
            [
                .. quotas
                    .Key.Parts.OrderBy(part => QuotaEntity.PlaceInResponse(part.Type))
                    .Select(part => new DescribeClientQuotasResponse.EntityData { EntityType = part.Type, EntityName = part.Name }),
            ],
            Values = [.. quotas.Select(quota => new DescribeClientQuotasResponse.ValueData { Key = quota.Key, Value = quota.Rate })],
        };

    private static DescribeClientQuotasResponse Reject(Fault fault) =>
        new()
        {
            ErrorCode = fault.Code,
            ErrorMessage = fault.Message,
            Entries = null,
        };
}
