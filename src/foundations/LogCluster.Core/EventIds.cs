namespace LogCluster.Core;

/// <summary>
/// The ids of all log events of a node. Ids never change meaning and are never reused, so alerts can rely on them. Each block of 1,000 ids
/// belongs to one area, which is also the logger name. Fields have the same name and meaning in all events; <c>EventIdTests</c> lists them.
/// In JSON, <c>Duration</c> is in milliseconds, and <c>PartitionCount</c> is the length of <c>Partitions</c>.
/// </summary>
public static class EventIds
{
    // 1000: node
    public const int NodeStarted = 1001;
    public const int NodeStopping = 1002;
    public const int NodeStopped = 1003;
    public const int NodeFailed = 1004;
    public const int SettingsWithoutEffect = 1005;
    public const int RegistrationAccepted = 1006;
    public const int RegistrationRejected = 1007;
    public const int ServiceBegun = 1008;
    public const int UnexpectedFailure = 1009;
    public const int EventsLeftOut = 1010;
    public const int LevelChanged = 1011;
    public const int VariablesIgnored = 1012;
    public const int ClusterAwaited = 1013;
    public const int ClusterCreated = 1014;
    public const int StopDelayed = 1015;
    public const int StopAwaited = 1016;
    public const int AddressesAssumed = 1017;
    public const int HealthCheckUnavailable = 1018;
    public const int MetricsUnsent = 1020;
    public const int MetricsSent = 1021;
    public const int OutputLost = 1023;
    public const int ConsoleStarted = 1025;
    public const int ConsoleFailed = 1026;
    public const int ManagementStarted = 1027;
    public const int ManagementFailed = 1028;
    public const int ForeignSettings = 1030;
    public const int RabbitSettingsUnserved = 1031;
    public const int RabbitLoginsRequired = 1032;
    public const int LimitReached = 1035;
    public const int GroupMemoryShort = 1036;
    public const int RabbitInstallationIncomplete = 1037;
    public const int RabbitMetricsStarted = 1044;
    public const int RabbitMetricsFailed = 1045;
    public const int ZooKeeperIgnored = 1046;
    public const int RecordsInvalid = 1047;
    public const int RegistryStarted = 1050;
    public const int RegistryFailed = 1051;
    public const int SchemaRecordsSkipped = 1052;
    public const int SchemaRejected = 1053;
    public const int SchemaLevelMissing = 1054;
    public const int DeletionSuspended = 1060;
    public const int DeletionResumed = 1061;

    // 2000: controller. The active controller logs what concerns the whole cluster.
    public const int ControllerElected = 2001;
    public const int ControllerResigned = 2002;
    public const int ControllerFollowed = 2003;
    public const int NoControllerMajority = 2004;
    public const int NoActiveController = 2005;
    public const int ControllerFound = 2006;
    public const int BrokerRegistered = 2010;
    public const int BrokerFenced = 2011;
    public const int BrokerUnfenced = 2012;
    public const int BrokerUnregistered = 2013;
    public const int DirectoriesOffline = 2014;
    public const int DirectoriesOnline = 2015;
    public const int ReleaseLevelRaised = 2016;
    public const int LeadersMoved = 2020;
    public const int PartitionsOffline = 2021;
    public const int PartitionsOnline = 2022;
    public const int UncleanLeadersElected = 2023;
    public const int SnapshotSetAside = 2030;
    public const int SnapshotFailed = 2031;
    public const int MetadataRecordsLost = 2032;
    public const int CopyRestored = 2040;
    public const int StaysObserver = 2041;
    public const int VoterUnconfirmed = 2042;

    // 3000: storage
    public const int DirectoryFormatted = 3001;
    public const int DirectoryUnopened = 3002;
    public const int DirectoryFailed = 3003;
    public const int DirectoryFull = 3004;
    public const int DirectoryHasSpace = 3005;
    public const int DirectoryStalled = 3006;
    public const int DirectoryAnswers = 3007;
    public const int ReplicasRecovered = 3010;
    public const int RecoveryTruncated = 3011;
    public const int ReplicaDamaged = 3012;
    public const int ReplicaUnopened = 3013;
    public const int OutdatedLogSetAside = 3014;
    public const int StraySetAside = 3015;
    public const int MaintenanceFailed = 3016;
    public const int JournalReplayed = 3017;
    public const int JournalDamaged = 3018;
    public const int UnknownDirectorySetAside = 3019;
    public const int Compacted = 3020;
    public const int CompactionFailed = 3021;
    public const int HeadersCorrected = 3022;
    public const int ReplicaMoved = 3023;
    public const int ReplicaMoveFailed = 3024;
    public const int DirectoryMissing = 3025;
    public const int CheckpointCorrupt = 3026;
    public const int OffsetsSkipped = 3027;
    public const int RetentionDeleted = 3030;
    public const int RecordsRemoved = 3031;
    public const int FinishedRemovedEarly = 3032;
    public const int QueueCleaningFailed = 3033;
    public const int HeadroomReached = 3034;
    public const int BucketInUse = 3040;
    public const int BucketUnsupported = 3041;
    public const int SegmentCopied = 3042;
    public const int TieringFailed = 3043;
    public const int StoreUnverified = 3044;
    public const int StoreAdopted = 3045;
    public const int BackupPointWritten = 3060;
    public const int BackupFailed = 3061;
    public const int BackupHoldEnded = 3062;
    public const int TopicRestored = 3063;
    public const int RestoreFailed = 3064;
    public const int BackupForked = 3065;
    public const int BackupDamaged = 3066;
    public const int TransactionIndexRepaired = 3067;
    public const int LastBackupDamaged = 3075;
    public const int StandbyRoleChanged = 3200;
    public const int StandbyDelayed = 3201;
    public const int StandbyTopicBlocked = 3202;
    public const int StandbyLogTruncated = 3203;
    public const int StandbyLogRestarted = 3204;

    // 4000: replication. The leader of a partition logs the changes of its ISR.
    public const int IsrShrunk = 4001;
    public const int IsrExpanded = 4002;
    public const int Truncated = 4010;
    public const int CommittedRecordsLost = 4011;
    public const int Unreconciled = 4012;
    public const int AppendFailed = 4013;
    public const int ReplicaCopied = 4014;
    public const int LeaderDamaged = 4015;
    public const int DamageFound = 4016;
    public const int OnlyReplicaDamaged = 4017;
    public const int DamageRepaired = 4018;
    public const int DamageAwaitsReplica = 4019;
    public const int LeaderUnreachable = 4020;
    public const int LeaderReachable = 4021;
    public const int CopyLacksSpace = 4022;
    public const int LeaderTiered = 4023;
    public const int StartedFromBucket = 4024;
    public const int StartFromBucketFailed = 4025;
    public const int TruncatedRecordsSaved = 4030;
    public const int RefetchStarted = 4041;
    public const int RefetchCompleted = 4042;
    public const int RefetchPostponed = 4043;

    // 5000: groups
    public const int GroupsLoaded = 5001;
    public const int GroupsMoved = 5002;
    public const int GroupRebalanced = 5003;
    public const int OffsetsTopicMissing = 5004;
    public const int GroupWaiting = 5005;
    public const int RequestNotServed = 5006;
    public const int GroupsEvicted = 5007;
    public const int GroupSkippedRecords = 5008;
    public const int UncommittedGroupsEvicted = 5009;
    public const int QueueRecordsLost = 5010;
    public const int QueueStuck = 5011;
    public const int ShareStatesLoaded = 5012;
    public const int ShareStatesMoved = 5013;
    public const int ShareTopicMissing = 5014;
    public const int QueueTruncated = 5015;
    public const int ExchangeStuck = 5020;
    public const int AmqpTopologyLoaded = 5030;
    public const int AmqpTopologyMoved = 5031;
    public const int AmqpTopicMissing = 5032;
    public const int AmqpMessagesRefused = 5033;
    public const int AmqpForwardingWaits = 5039;
    public const int AmqpPeerRunsKafka = 5047;

    // 6000: network
    public const int ConnectionClosed = 6001;
    public const int ConnectionRefused = 6002;
    public const int InvalidFrame = 6003;
    public const int AmqpListening = 6004;
    public const int AmqpClientFailed = 6005;
    public const int AmqpNodeIsolated = 6009;
    public const int GatewayRefused = 6020;
    public const int GatewayCutOff = 6021;
    public const int ClientStranded = 6022;
    public const int ClientThrottled = 6023;
    public const int RocketMqListening = 6030;
    public const int RocketMqPortShared = 6031;
    public const int RocketMqRequestDropped = 6032;
    public const int RocketMqLookupIncomplete = 6033;
    public const int LoginRefused = 6101;
    public const int OwnLoginFailed = 6102;
    public const int ListenersOpen = 6103;
    public const int CertificatesReloaded = 6104;
    public const int CertificatesKept = 6105;
    public const int CertificateExpired = 6106;
    public const int ManyRefusals = 6107;

    // 7000: transactions
    public const int TransactionsLoaded = 7001;
    public const int TransactionsMoved = 7002;
    public const int TransactionTopicMissing = 7003;
    public const int TransactionTimedOut = 7004;
    public const int TransactionOffsetsUnconfirmed = 7005;
    public const int OrphanedOffsetsDiscarded = 7006;

    // 8000: audit
    public const int AccessDenied = 8101;
    public const int ChangeMade = 8102;
    public const int ManyDenials = 8103;
    public const int ConsoleLogin = 8104;
    public const int ManyCancellations = 8105;
}
