using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.KafkaApi.Cluster;
using LogCluster.KafkaApi.Requests;
using LogCluster.Metadata.Images;
using LogCluster.Node.Controllers;
using LogCluster.Protocol;

namespace LogCluster.KafkaApi.Security;

/// <summary>
/// Handles AlterUserScramCredentials and DescribeUserScramCredentials 0 (KIP-554). Responses wait until this node has applied the change.
/// </summary>
public sealed class ScramApis(ControllerClient controller, MetadataCache metadata)
{
    public IReadOnlyList<IApiHandler> Handlers =>
        [
            new DescribeUserScramCredentialsHandler(metadata),
            new ControllerHandler<AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse>(
                AclOperation.Alter,
                AlterAsync,
                Reject
            )
            {
                Changes = (request, response) =>
                    Made(request, response).Select(change => Describe(change, request.IsForWholeUsers)).Distinct(StringComparer.Ordinal),
            },
        ];

    private async Task<AlterUserScramCredentialsResponse> AlterAsync(AlterUserScramCredentialsRequest request, ClientCall call)
    {
        var response = await controller.AlterCredentialsAsync(request, call);
        var made = Made(request, response);
        await metadata.WaitUntilAsync(image => made.TrueForAll(change => IsApplied(change, image.Credentials)));
        return response;
    }

    private static bool IsApplied(Change change, CredentialsImage credentials) =>
        credentials.Find(change.User, change.Mechanism!) is { } stored
            ? change.Upsertion is { } wanted && (wanted.Salt.Span.SequenceEqual(stored.Salt) || credentials.HasPasswordOf(wanted))
            : change.Upsertion is null;

    private static string Describe(Change change, bool isForWholeUser) =>
        change.Upsertion is not null ? $"set the {change.Mechanism!.Name} password of user/{change.User}"
        : isForWholeUser ? $"deleted user/{change.User} with its tokens, quotas and ALLOW ACLs"
        : $"deleted the {change.Mechanism!.Name} password of user/{change.User}";

    private static IEnumerable<Change> Wanted(AlterUserScramCredentialsRequest request) =>
        request
            .Deletions.Select(one => new Change(one.Name, ScramMechanism.Find(one.Mechanism), null))
            .Concat(request.Upsertions.Select(one => new Change(one.Name, ScramMechanism.Find(one.Mechanism), one)));

    private static List<Change> Made(AlterUserScramCredentialsRequest request, AlterUserScramCredentialsResponse response) =>
        [
            .. Wanted(request)
                .IntersectBy(
                    response.Results.Where(result => result.ErrorCode == ErrorCode.None).Select(result => result.User),
                    change => change.User,
                    StringComparer.Ordinal
                ),
        ];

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
