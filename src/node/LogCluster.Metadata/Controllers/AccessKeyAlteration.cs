using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;
using LogCluster.Rules;

namespace LogCluster.Metadata.Controllers;

/// <summary>
/// Creates and revokes access keys. Each SCRAM credential of a user contains all of the user's keys, so they are deleted, backed up and
/// restored with the user. A repeated change succeeds without effect.
/// </summary>
internal static class AccessKeyAlteration
{
    private const int KeysPerUserMax = 32;
    private const int LengthMax = 128;

    /// <summary>The shortest secret that RocketMQ 4 accepts, so that its keys can be imported.</summary>
    private const int SecretLengthMin = 7;

    public static MetadataDecision<RpcResult<EmptyMessage>> Decide(MetadataImage image, AccessKeyChange change, long wallClockMs)
    {
        var keys = image.Credentials.AccessKeysOf(change.User);
        if (keys.FirstOrDefault(key => key.Id == change.Id)?.Secret == change.Secret)
            return new(new EmptyMessage(), []);
        if (change.Secret is null)
            return Store([.. keys.Where(key => key.Id != change.Id)]);
        return FindFault(image, change) is { } fault ? new(fault, []) : Store([.. keys, new(change.Id, change.Secret, wallClockMs)]);

        MetadataDecision<RpcResult<EmptyMessage>> Store(AccessKey[] changed)
        {
            var records =
                from credential in image.Credentials.Users[change.User]
                select CredentialsImage.RecordOf(change.User, credential.Key, credential.Value with { AccessKeys = changed });
            return new(new EmptyMessage(), [.. records]);
        }
    }

    private static Fault? FindFault(MetadataImage image, AccessKeyChange created)
    {
        if (image.FindObstacle(ReleaseLevel.V012) is { } obstacle)
            return new(ErrorCode.UnsupportedVersion, obstacle);
        if (!image.Credentials.Users.ContainsKey(created.User))
            return new(ErrorCode.ResourceNotFound, $"there is no SCRAM user {Excerpt.Of(created.User)}");
        if (created.Id.Length is 0 or > LengthMax || created.Id.AsSpan().ContainsAnyExceptInRange('!', '~'))
            return new(ErrorCode.UnacceptableCredential, $"its id must have 1 to {LengthMax} printable ASCII characters, without spaces");
        if (created.Secret is not { Length: >= SecretLengthMin and <= LengthMax })
            return new(ErrorCode.UnacceptableCredential, $"its secret must have {SecretLengthMin} to {LengthMax} characters");
        if (image.Credentials.FindAccessKey(created.Id) is not null || image.Credentials.Tokens.ContainsKey(created.Id))
            return new(ErrorCode.DuplicateResource, $"the id {created.Id} is in use");
        return image.Credentials.AccessKeysOf(created.User).Count >= KeysPerUserMax
            ? new(ErrorCode.PolicyViolation, $"a user may have at most {KeysPerUserMax} access keys; revoke one first")
            : null;
    }
}
