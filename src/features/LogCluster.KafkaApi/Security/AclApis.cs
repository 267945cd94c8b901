using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.KafkaApi.Cluster;
using LogCluster.KafkaApi.Requests;
using LogCluster.Node.Authorization;
using LogCluster.Node.Controllers;
using LogCluster.Protocol;

namespace LogCluster.KafkaApi.Security;

/// <summary>
/// Handles DescribeAcls, CreateAcls and DeleteAcls 1-3 (KIP-140). Returns SECURITY_DISABLED without an authorizer. Responses wait until
/// this node has applied the change; other nodes apply it with their next metadata fetch.
/// </summary>
public sealed class AclApis(ControllerClient controller, MetadataCache metadata, Authorizer authorizer)
{
    private static readonly Fault Disabled = new(ErrorCode.SecurityDisabled, "No Authorizer is configured.");

    public IReadOnlyList<IApiHandler> Handlers =>
        [
            new DescribeAclsHandler(metadata, authorizer),
            new ControllerHandler<CreateAclsRequest, CreateAclsResponse>(AclOperation.Alter, CreateAsync, Reject)
            {
                Changes = (request, response) => Created(request, response).Select(acl => $"added the ACL: {acl}"),
            },
            new ControllerHandler<DeleteAclsRequest, DeleteAclsResponse>(AclOperation.Alter, DeleteAsync, Reject)
            {
                Changes = (_, response) => Deleted(response).Select(acl => $"deleted the ACL: {acl}"),
            },
        ];

    private async Task<CreateAclsResponse> CreateAsync(CreateAclsRequest request, ClientCall call)
    {
        if (authorizer.Policy is null)
            return Reject(request, Disabled);
        var response = await controller.CreateAclsAsync(request, call);
        var created = Created(request, response);
        await metadata.WaitUntilAsync(image => created.IsSubsetOf(image.Acls.ById.Values));
        return response;
    }

    private async Task<DeleteAclsResponse> DeleteAsync(DeleteAclsRequest request, ClientCall call)
    {
        if (authorizer.Policy is null)
            return Reject(request, Disabled);
        var response = await controller.DeleteAclsAsync(request, call);
        var deleted = Deleted(response);
        await metadata.WaitUntilAsync(image => !deleted.Overlaps(image.Acls.ById.Values));
        return response;
    }

    private static HashSet<Acl> Created(CreateAclsRequest request, CreateAclsResponse response) =>
        [
            .. request
                .Creations.Zip(response.Results)
                .Where(pair => pair.Second.ErrorCode == ErrorCode.None)
                .Select(pair => pair.First.ToAcl()),
        ];

    private static HashSet<Acl> Deleted(DeleteAclsResponse response) =>
        [.. response.FilterResults.SelectMany(result => result.MatchingAcls).Select(match => match.ToAcl())];

    private static CreateAclsResponse Reject(CreateAclsRequest request, Fault fault) =>
        new()
        {
            Results = request.Creations.ConvertAll(_ => new CreateAclsResponse.AclCreationResult
            {
                ErrorCode = fault.Code,
                ErrorMessage = fault.Message,
            }),
        };

    private static DeleteAclsResponse Reject(DeleteAclsRequest request, Fault fault) =>
        new()
        {
            FilterResults = request.Filters.ConvertAll(_ => new DeleteAclsResponse.DeleteAclsFilterResult
            {
                ErrorCode = fault.Code,
                ErrorMessage = fault.Message,
            }),
        };
}

/// <summary>Handles DescribeAcls 1-3: returns this node's current ACLs that match a filter, grouped by resource.</summary>
public sealed class DescribeAclsHandler(MetadataCache metadata, Authorizer authorizer)
    : ApiHandler<DescribeAclsRequest, DescribeAclsResponse>
{
    protected override Admission Authorize(DescribeAclsRequest request, RequestContext context) =>
        Require(context.Access.Check(AclOperation.Describe, Resource.Cluster), Reject);

    protected override ValueTask<DescribeAclsResponse?> HandleAsync(DescribeAclsRequest request, RequestContext context)
    {
        if (authorizer.Policy is null)
            return new(Reject(new(ErrorCode.SecurityDisabled, "No Authorizer is configured on the broker")));
        var filter = request.ToFilter();
        if (filter.HasUnknown)
            return new(Reject(new(ErrorCode.InvalidRequest, "The filter has an unknown field value.")));
        var resources = metadata
            .Current.Acls.ById.Values.Where(filter.Matches)
            .GroupBy(acl => (acl.Type, acl.Name, acl.Pattern))
            .Select(resource => new DescribeAclsResponse.DescribeAclsResource
            {
                ResourceType = (sbyte)resource.Key.Type,
                ResourceName = resource.Key.Name,
                PatternType = (sbyte)resource.Key.Pattern,
                Acls = [.. resource.Select(Describe)],
            });
        return new(new DescribeAclsResponse { Resources = [.. resources] });
    }

    private static DescribeAclsResponse.AclDescription Describe(Acl acl) =>
        new()
        {
            Principal = acl.Principal,
            Host = acl.Host,
            Operation = (sbyte)acl.Operation,
            PermissionType = (sbyte)acl.Permission,
        };

    private static DescribeAclsResponse Reject(Fault fault) => new() { ErrorCode = fault.Code, ErrorMessage = fault.Message };
}
