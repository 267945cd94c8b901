using LogCluster.Core.Security;

namespace LogCluster.Protocol;

/// <summary>Converts ACLs and ACL filters to and from their protocol structures (KIP-140), without validation.</summary>
public static class AclMessages
{
    public static Acl ToAcl(this CreateAclsRequest.AclCreation part) =>
        new(
            (ResourceType)part.ResourceType,
            part.ResourceName,
            (PatternType)part.ResourcePatternType,
            part.Principal,
            part.Host,
            (AclOperation)part.Operation,
            (PermissionType)part.PermissionType
        );

    public static Acl ToAcl(this DeleteAclsResponse.DeleteAclsMatchingAcl part) =>
        new(
            (ResourceType)part.ResourceType,
            part.ResourceName,
            (PatternType)part.PatternType,
            part.Principal,
            part.Host,
            (AclOperation)part.Operation,
            (PermissionType)part.PermissionType
        );

    public static IEnumerable<Acl> ToAcls(this DescribeAclsResponse.DescribeAclsResource resource) =>
        resource.Acls.Select(part => new Acl(
            (ResourceType)resource.ResourceType,
            resource.ResourceName,
            (PatternType)resource.PatternType,
            part.Principal,
            part.Host,
            (AclOperation)part.Operation,
            (PermissionType)part.PermissionType
        ));

    public static AclFilter ToFilter(this DescribeAclsRequest request) =>
        new(
            (ResourceType)request.ResourceTypeFilter,
            request.ResourceNameFilter,
            (PatternType)request.PatternTypeFilter,
            request.PrincipalFilter,
            request.HostFilter,
            (AclOperation)request.Operation,
            (PermissionType)request.PermissionType
        );

    public static AclFilter ToFilter(this DeleteAclsRequest.DeleteAclsFilter part) =>
        new(
            (ResourceType)part.ResourceTypeFilter,
            part.ResourceNameFilter,
            (PatternType)part.PatternTypeFilter,
            part.PrincipalFilter,
            part.HostFilter,
            (AclOperation)part.Operation,
            (PermissionType)part.PermissionType
        );

    public static CreateAclsRequest.AclCreation ToCreation(this Acl acl) =>
        new()
        {
            ResourceType = (sbyte)acl.Type,
            ResourceName = acl.Name,
            ResourcePatternType = (sbyte)acl.Pattern,
            Principal = acl.Principal,
            Host = acl.Host,
            Operation = (sbyte)acl.Operation,
            PermissionType = (sbyte)acl.Permission,
        };

    public static DeleteAclsResponse.DeleteAclsMatchingAcl ToMatch(this Acl acl) =>
        new()
        {
            ErrorMessage = null,
            ResourceType = (sbyte)acl.Type,
            ResourceName = acl.Name,
            PatternType = (sbyte)acl.Pattern,
            Principal = acl.Principal,
            Host = acl.Host,
            Operation = (sbyte)acl.Operation,
            PermissionType = (sbyte)acl.Permission,
        };

    public static DescribeAclsRequest ToRequest(this AclFilter filter) =>
        new()
        {
            ResourceTypeFilter = (sbyte)filter.Type,
            ResourceNameFilter = filter.Name,
            PatternTypeFilter = (sbyte)filter.Pattern,
            PrincipalFilter = filter.Principal,
            HostFilter = filter.Host,
            Operation = (sbyte)filter.Operation,
            PermissionType = (sbyte)filter.Permission,
        };

    public static DeleteAclsRequest.DeleteAclsFilter ToDeletion(this AclFilter filter) =>
        new()
        {
            ResourceTypeFilter = (sbyte)filter.Type,
            ResourceNameFilter = filter.Name,
            PatternTypeFilter = (sbyte)filter.Pattern,
            PrincipalFilter = filter.Principal,
            HostFilter = filter.Host,
            Operation = (sbyte)filter.Operation,
            PermissionType = (sbyte)filter.Permission,
        };
}
