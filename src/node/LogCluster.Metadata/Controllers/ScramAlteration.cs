using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Protocol.MetadataRecords;
using LogCluster.Rules;

namespace LogCluster.Metadata.Controllers;

/// <summary>
/// Decides AlterUserScramCredentials (KIP-554). As in Kafka, a request may change one credential of each user, unless it is for whole
/// users. Everything that ends with a password or a user is removed in the same batch of records.
/// </summary>
internal static class ScramAlteration
{
    private static readonly Fault Twice = new(ErrorCode.DuplicateResource, "A user credential cannot be altered twice in the same request");

    public static MetadataDecision<AlterUserScramCredentialsResponse> Decide(
        MetadataImage image,
        NodeConfig config,
        AlterUserScramCredentialsRequest request,
        PasswordChanges? recent
    )
    {
        var response = new AlterUserScramCredentialsResponse();
        var records = new List<IMetadataRecord>();
        var changes = request
            .Deletions.Select(deletion => Delete(image.Credentials, deletion, mayBeMissing: request.IsForWholeUsers))
            .Concat(request.Upsertions.Select(wanted => Set(image, wanted)));
        foreach (var ofUser in changes.GroupBy(change => change.User, StringComparer.Ordinal))
        {
            var allowedCount = request.IsForWholeUsers ? ofUser.DistinctBy(change => change.Mechanism).Count() : 1;
            var fault = image.Require(MetadataVersions.Scram, "SCRAM")
                ?? ofUser.Take(allowedCount).Select(change => change.Fault).FirstOrDefault(found => found is not null)
                ?? (ofUser.Skip(allowedCount).Any() ? Twice : null)
                ?? (request.IsForWholeUsers && ofUser.First().IsDeletion ? FindOpenedResource(image, config, ofUser.Key, records) : null);
            if (fault is null)
            {
                List<IMetadataRecord> own = [.. ofUser.Select(change => change.Record).OfType<IMetadataRecord>()];
                own.AddRange(StaleRemovals(image.Credentials, ofUser.Key, [.. ofUser], recent));
                records.AddRange([.. DependentRemovals(image, ofUser.Key, own, request.IsForWholeUsers), .. own]);
            }

            response.Results.Add(
                new()
                {
                    User = ofUser.Key,
                    ErrorCode = fault?.Code ?? ErrorCode.None,
                    ErrorMessage = fault?.Message,
                }
            );
        }

        return new(response, records);
    }

    /// <summary>
    /// Returns the records that remove a user's other credential when a request replaces the password of only one mechanism. The old
    /// password would otherwise remain valid. Adding a mechanism removes nothing, so setting both in turn leaves the user with both.
    /// </summary>
    private static IEnumerable<IMetadataRecord> StaleRemovals(
        CredentialsImage before,
        string user,
        List<Change> changes,
        PasswordChanges? recent
    )
    {
        if (changes is not [{ Record: UserScramCredentialRecord record }])
        {
            recent?.Forget(user);
            return [];
        }

        var mechanism = ScramMechanism.Find(record.Mechanism)!;
        var (former, current) = (before.Find(user, mechanism), before.With(record).Find(user, mechanism)!);
        if (current.HasSamePassword(former))
            return [];
        var isSecondStep = recent?.Completes(user, mechanism.Code) == true;
        if (former is null || isSecondStep)
            return [];
        return from other in before.Users[user]
            where other.Key != mechanism.Code && !current.HasSamePassword(other.Value)
            select new RemoveUserScramCredentialRecord { Name = user, Mechanism = other.Key };
    }

    /// <summary>Rejects the deletion of a resource's last ACL. Two concurrent deletions would both pass the check in a tool.</summary>
    /// <param name="earlier">The records of the request's earlier users.</param>
    private static Fault? FindOpenedResource(MetadataImage image, NodeConfig config, string user, List<IMetadataRecord> earlier)
    {
        if (!config.AllowEveryoneIfNoAclFound)
            return null;
        var acls = earlier.Aggregate(image.Acls, (sum, record) => sum.With(record));
        return UserGrants.FindSoleProtection(user, [.. acls.ById.Values]) is { } sole
            ? new(ErrorCode.PolicyViolation, $"Deleting the ACL '{sole}' would open its resource to everyone")
            : null;
    }

    /// <summary>
    /// Returns the records that remove what ends with a user's credential changes. A changed password ends its delegation tokens. A
    /// deletion also ends its RabbitMQ tags and permissions, and a new user inherits none that were left over.
    /// </summary>
    private static IEnumerable<IMetadataRecord> DependentRemovals(
        MetadataImage image,
        string user,
        List<IMetadataRecord> own,
        bool withGrants
    )
    {
        var (before, after) = (image.Credentials, own.Aggregate(image.Credentials, (credentials, record) => credentials.With(record)));
        var isDeleted = !after.Users.ContainsKey(user);
        var isNew = !before.Users.ContainsKey(user) && !image.Acls.Catalog.HasUser(user);
        var hasNewPassword = ScramMechanism.All.Any(mechanism =>
            before.Find(user, mechanism) is { } former && after.Find(user, mechanism)?.HasSamePassword(former) == false
        );
        return
        [
            .. isDeleted || isNew ? image.Acls.Catalog.RecordsToRemove(user) : [],
            .. isDeleted || hasNewPassword ? TokenRemovals(before, user) : [],
            .. isDeleted && withGrants ? GrantRemovals(image, user) : [],
        ];
    }

    /// <summary>A user that has requested a token for another owner knows its secret, so that token ends too.</summary>
    private static IEnumerable<IMetadataRecord> TokenRemovals(CredentialsImage credentials, string user)
    {
        var principal = $"{Principal.User(user)}";
        return from token in credentials.Tokens.Values
            where token.Owner == principal || token.Requester == principal
            select new RemoveDelegationTokenRecord { TokenId = token.TokenId };
    }

    private static IEnumerable<IMetadataRecord> GrantRemovals(MetadataImage image, string user) =>
        [
            .. from acl in image.Acls.GrantsOf(user) select new RemoveAccessControlEntryRecord { Id = acl.Key },
            .. from quota in image.Quotas.GrantsOf(user) select QuotaImage.RecordOf(quota.Entity, quota.Key, rate: null),
        ];

    private static Change Delete(
        CredentialsImage image,
        AlterUserScramCredentialsRequest.ScramCredentialDeletion deletion,
        bool mayBeMissing
    )
    {
        var (change, mechanism) = (
            new Change(deletion.Name, deletion.Mechanism) { IsDeletion = true },
            ScramMechanism.Find(deletion.Mechanism)
        );
        if (FaultOf(deletion.Name, mechanism) is { } fault)
            return change with { Fault = fault };
        if (image.Find(deletion.Name, mechanism!) is not null)
            return change with
            {
                Record = new RemoveUserScramCredentialRecord { Name = deletion.Name, Mechanism = deletion.Mechanism },
            };
        return mayBeMissing
            ? change
            : change with
            {
                Fault = new(ErrorCode.ResourceNotFound, "Attempt to delete a user credential that does not exist"),
            };
    }

    private static Change Set(MetadataImage image, AlterUserScramCredentialsRequest.ScramCredentialUpsertion wanted)
    {
        var mechanism = ScramMechanism.Find(wanted.Mechanism);
        var fault = FaultOf(wanted.Name, mechanism)
            ?? wanted switch
            {
                { Iterations: < ScramCredential.IterationsMin } => Unacceptable("Too few iterations"),
                { Iterations: > ScramCredential.IterationsMax } => Unacceptable("Too many iterations"),
                { SaltedPassword.IsEmpty: true } => Unacceptable("The salted password must not be empty"),
                { RabbitHash.IsEmpty: false } when image.FindObstacle(ReleaseLevel.V011) is { } obstacle => Unacceptable(
                    $"A RabbitMQ password hash cannot be stored, because {obstacle}"
                ),
                { RequiresSameHash: true }
                    when !wanted.RabbitHash.Span.SequenceEqual(image.Credentials.Find(wanted.Name, mechanism!)?.RabbitHash) => Unacceptable(
                    "The password was changed concurrently"
                ),
                _ => null,
            };
        var change = new Change(wanted.Name, wanted.Mechanism, fault);
        if (fault is not null || image.Credentials.HasPasswordOf(wanted))
            return change;
        var credential = ScramCredential.Of(mechanism!, wanted.SaltedPassword.Span, wanted.Salt.ToArray(), wanted.Iterations) with
        {
            RabbitHash = wanted.RabbitHash.ToArray(),
            AccessKeys = image.Credentials.AccessKeysOf(wanted.Name),
        };
        return change with { Record = CredentialsImage.RecordOf(wanted.Name, wanted.Mechanism, credential) };
    }

    private static Fault? FaultOf(string user, ScramMechanism? mechanism) =>
        user.Length == 0 ? Unacceptable("Username must not be empty")
        : mechanism is null ? new(ErrorCode.UnsupportedSaslMechanism, "Unknown SCRAM mechanism")
        : null;

    private static Fault Unacceptable(string message) => new(ErrorCode.UnacceptableCredential, message);

    /// <summary>One entry of a request. It has neither a fault nor a record if the metadata is already as requested.</summary>
    private sealed record Change(string User, sbyte Mechanism, Fault? Fault = null, IMetadataRecord? Record = null)
    {
        public bool IsDeletion { get; init; }
    }
}
