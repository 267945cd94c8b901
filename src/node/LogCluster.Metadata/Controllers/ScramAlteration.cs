using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Protocol.MetadataRecords;
using LogCluster.Rules;

namespace LogCluster.Metadata.Controllers;

/// <summary>Decides AlterUserScramCredentials (KIP-554). As in Kafka, a request may change one credential of each user.</summary>
internal static class ScramAlteration
{
    private static readonly Fault Twice = new(ErrorCode.DuplicateResource, "A user credential cannot be altered twice in the same request");

    public static MetadataDecision<AlterUserScramCredentialsResponse> Decide(MetadataImage image, AlterUserScramCredentialsRequest request)
    {
        var response = new AlterUserScramCredentialsResponse();
        var records = new List<IMetadataRecord>();
        var changes = request
            .Deletions.Select(deletion => Delete(image.Credentials, deletion))
            .Concat(request.Upsertions.Select(wanted => Set(image, wanted)));
        foreach (var ofUser in changes.GroupBy(change => change.User, StringComparer.Ordinal))
        {
            var fault = image.Require(MetadataVersions.Scram, "SCRAM") ?? ofUser.First().Fault ?? (ofUser.Skip(1).Any() ? Twice : null);
            if (fault is null)
                records.AddRange([.. CatalogRemovals(image, ofUser.First()), ofUser.First().Record!]);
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
    /// Returns the records that remove a deleted user's tags and permissions, or leftovers that a new user of the same name would inherit.
    /// </summary>
    private static IEnumerable<IMetadataRecord> CatalogRemovals(MetadataImage image, Change change)
    {
        var credentialCount = image.Credentials.Users.GetValueOrDefault(change.User)?.Count ?? 0;
        var isDeletedOrNew =
            change.Record is RemoveUserScramCredentialRecord
                ? credentialCount == 1
                : credentialCount == 0 && !image.Acls.Catalog.HasUser(change.User);
        return isDeletedOrNew ? image.Acls.Catalog.RecordsToRemove(change.User) : [];
    }

    private static Change Delete(CredentialsImage image, AlterUserScramCredentialsRequest.ScramCredentialDeletion deletion)
    {
        var mechanism = ScramMechanism.Find(deletion.Mechanism);
        if (FaultOf(deletion.Name, mechanism) is { } fault)
            return new(deletion.Name, fault);
        return image.Find(deletion.Name, mechanism!) is null
            ? new(deletion.Name, new(ErrorCode.ResourceNotFound, "Attempt to delete a user credential that does not exist"))
            : new(deletion.Name, null, new RemoveUserScramCredentialRecord { Name = deletion.Name, Mechanism = deletion.Mechanism });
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
        if (fault is not null)
            return new(wanted.Name, fault);
        var credential = ScramCredential.Of(mechanism!, wanted.SaltedPassword.Span, wanted.Salt.ToArray(), wanted.Iterations) with
        {
            RabbitHash = wanted.RabbitHash.ToArray(),
            AccessKeys = image.Credentials.AccessKeysOf(wanted.Name),
        };
        return new(wanted.Name, null, CredentialsImage.RecordOf(wanted.Name, wanted.Mechanism, credential));
    }

    private static Fault? FaultOf(string user, ScramMechanism? mechanism) =>
        user.Length == 0 ? Unacceptable("Username must not be empty")
        : mechanism is null ? new(ErrorCode.UnsupportedSaslMechanism, "Unknown SCRAM mechanism")
        : null;

    private static Fault Unacceptable(string message) => new(ErrorCode.UnacceptableCredential, message);

    private sealed record Change(string User, Fault? Fault, IMetadataRecord? Record = null);
}
