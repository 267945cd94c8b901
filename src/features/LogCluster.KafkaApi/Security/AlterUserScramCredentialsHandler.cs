using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.KafkaApi.Requests;
using LogCluster.Metadata.Images;
using LogCluster.Node.Authorization;
using LogCluster.Node.Controllers;
using LogCluster.Protocol;

namespace LogCluster.KafkaApi.Security;

/// <summary>Handles AlterUserScramCredentials 0 (KIP-554), and responds once this node has applied the change.</summary>
public sealed class AlterUserScramCredentialsHandler(ControllerClient controller, MetadataCache metadata)
    : ApiHandler<AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse>
{
    protected override Admission Authorize(AlterUserScramCredentialsRequest request, RequestContext context) =>
        Require(context.Access.Check(AclOperation.Alter, Resource.Cluster), fault => Reject(request, fault));

    protected override async ValueTask<AlterUserScramCredentialsResponse?> HandleAsync(
        AlterUserScramCredentialsRequest request,
        RequestContext context
    )
    {
        var before = metadata.Current;
        try
        {
            var response = await controller.AlterCredentialsAsync(request, context.Call);
            var made = Made(request, response);
            context.Audit(made.SelectMany(change => Describe(change, request.IsForWholeUsers, before)).Distinct(StringComparer.Ordinal));
            await metadata.WaitUntilAsync(image => made.TrueForAll(change => IsApplied(change, image.Credentials)));
            context.Audit(DescribeEnded(made, before.Credentials, metadata.Current.Credentials));
            return response;
        }
        catch (Exception e) when (e.IsControllerFault())
        {
            return Reject(request, ControllerFaults.Of(e));
        }
    }

    private static bool IsApplied(Change change, CredentialsImage credentials) =>
        credentials.Find(change.User, change.Mechanism!) is { } stored
            ? change.Upsertion is { } wanted && (wanted.Salt.Span.SequenceEqual(stored.Salt) || credentials.HasPasswordOf(wanted))
            : change.Upsertion is null;

    private static IEnumerable<string> Describe(Change change, bool isForWholeUser, MetadataImage before) =>
        change.Upsertion is null && isForWholeUser
            ? AuditLog.DescribeUserDeletion(change.User, before)
            : [$"{(change.Upsertion is null ? "deleted" : "set")} the {change.Mechanism!.Name} password of user/{change.User}"];

    /// <summary>Describes the credentials that the controller has removed, because another mechanism got a new password.</summary>
    private static IEnumerable<string> DescribeEnded(List<Change> made, CredentialsImage before, CredentialsImage after) =>
        from ofUser in made.GroupBy(change => change.User, StringComparer.Ordinal)
        where ofUser.Any(change => change.Upsertion is not null)
        from mechanism in ScramMechanism.All.Except(ofUser.Select(change => change.Mechanism!))
        where before.Find(ofUser.Key, mechanism) is not null && after.Find(ofUser.Key, mechanism) is null
        select $"deleted the old {mechanism.Name} password of user/{ofUser.Key}";

    private static IEnumerable<Change> Wanted(AlterUserScramCredentialsRequest request) =>
        request
            .Deletions.Select(one => new Change(one.Name, ScramMechanism.Find(one.Mechanism), null))
            .Concat(request.Upsertions.Select(one => new Change(one.Name, ScramMechanism.Find(one.Mechanism), one)));

    private static List<Change> Made(AlterUserScramCredentialsRequest request, AlterUserScramCredentialsResponse response)
    {
        var errors = response.Results.ToLookup(result => result.User, result => result.ErrorCode, StringComparer.Ordinal);
        return [.. Wanted(request).Where(change => errors[change.User].Contains(ErrorCode.None))];
    }

    private static AlterUserScramCredentialsResponse Reject(AlterUserScramCredentialsRequest request, Fault fault)
    {
        var response = new AlterUserScramCredentialsResponse();
        foreach (var user in Wanted(request).Select(change => change.User).Distinct(StringComparer.Ordinal))
            response.Results.Add(
                new()
                {
                    User = user,
                    ErrorCode = fault.Code,
                    ErrorMessage = fault.Message,
                }
            );
        return response;
    }

    /// <summary>An update or deletion of one SCRAM credential.</summary>
    /// <param name="Upsertion">Null for a deletion.</param>
    private sealed record Change(
        string User,
        ScramMechanism? Mechanism,
        AlterUserScramCredentialsRequest.ScramCredentialUpsertion? Upsertion
    );
}

/// <summary>
/// Handles DescribeUserScramCredentials: returns the SCRAM mechanisms and iteration counts of the requested users, or of all users if none
/// is specified.
/// </summary>
public sealed class DescribeUserScramCredentialsHandler(MetadataCache metadata)
    : ApiHandler<DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResponse>
{
    protected override Admission Authorize(DescribeUserScramCredentialsRequest request, RequestContext context) =>
        Require(context.Access.Check(AclOperation.Describe, Resource.Cluster), fault => new()
            {
                ErrorCode = fault.Code,
                ErrorMessage = null,
                Results = request.Users?.ConvertAll(_ => Reject("", fault.Code, message: null)) ?? [],
            });

    protected override ValueTask<DescribeUserScramCredentialsResponse?> HandleAsync(
        DescribeUserScramCredentialsRequest request,
        RequestContext context
    )
    {
        var users = metadata.Current.Credentials.Users;
        var names = request.Users is null or [] ? users.Keys : request.Users.Select(user => user.Name);
        var response = new DescribeUserScramCredentialsResponse();
        foreach (var (name, count) in names.CountBy(name => name, StringComparer.Ordinal))
        {
            if (count > 1)
                response.Results.Add(
                    Reject(
                        name,
                        ErrorCode.DuplicateResource,
                        $"Cannot describe SCRAM credentials for the same user twice in a single request: {Excerpt.Of(name)}"
                    )
                );
            else if (users.TryGetValue(name, out var credentials))
                response.Results.Add(new() { User = name, CredentialInfos = [.. credentials.Select(Describe)] });
            else
                response.Results.Add(
                    Reject(
                        name,
                        ErrorCode.ResourceNotFound,
                        $"Attempt to describe a user credential that does not exist: {Excerpt.Of(name)}"
                    )
                );
        }

        return new(response);
    }

    private static DescribeUserScramCredentialsResponse.CredentialInfo Describe(KeyValuePair<sbyte, ScramCredential> credential) =>
        new()
        {
            Mechanism = credential.Key,
            Iterations = credential.Value.Iterations,
            Salt = credential.Value.Salt,
        };

    private static DescribeUserScramCredentialsResponse.DescribeUserScramCredentialsResult Reject(
        string user,
        ErrorCode code,
        string? message
    ) =>
        new()
        {
            User = user,
            ErrorCode = code,
            ErrorMessage = message,
        };
}
